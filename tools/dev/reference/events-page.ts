/** Generates docs/reference/events.md from the event catalogue. */
import { EVENT_CATALOGUE, type EventDefinition, type EventFamily } from '../../../src/base/index.ts'
import { code, MADE, table } from './markdown.ts'

const FAMILIES: readonly (readonly [EventFamily, string])[] = [
  ['process', 'Process'],
  ['raft', 'Elections and leaders'],
  ['replica', 'Replicas and members'],
  ['shard', 'Splits and merges'],
  ['log', 'Raft log'],
  ['snapshot', 'Snapshots'],
  ['storage', 'Storage'],
  ['placement', 'Placement driver'],
  ['transport', 'Connections'],
  ['gateway', 'Gateway'],
  ['events', 'Event delivery'],
]

export function eventsPage(): string {
  const all = Object.entries<EventDefinition>(EVENT_CATALOGUE)
  const sections = FAMILIES.map(([family, title]) => {
    const rows = all
      .filter(([, definition]) => definition.family === family)
      .map(([type, definition]) => [code(type), levelText(definition), definition.meaning, dataText(definition)])
    return `## ${title}\n\n${table(['type', 'level', 'meaning', 'data'], rows)}\n`
  })
  return `${MADE}

# Events

Stores emit ${all.length} types of event. Every event has \`id\`, \`ts\`, \`level\`, \`type\` and \`store\`. Where they apply, it also
has \`group\` (the shard), \`term\`, \`index\`, \`peer\` (another store), \`traceId\` and the \`data\` fields listed below.

Events at or above \`observability.log.level\` are logged to standard error. Each store also keeps a bounded event
history in its data directory. \`GET /events\` and \`flotilla events\` merge the histories of all stores.

Types marked \`on demand\` occur on every write, so they are emitted only while a client subscribes to them by name:
\`flotilla events -f --type log_committed\`.

${sections.join('\n')}`
}

function levelText({ level, isFrequent }: EventDefinition): string {
  return isFrequent ? `${level}, on demand` : level
}

function dataText({ data }: EventDefinition): string {
  return Object.entries(data)
    .map(([name, field]) => `\`${name}\`: ${field.endsWith('?') ? `${field.slice(0, -1)} or absent` : field}`)
    .join(', ')
}

/** `docs/reference/events.md`, from the catalogue of events. */
import { EVENT_CATALOGUE, type EventDefinition, type EventFamily } from '../../../src/base/index.ts'
import { code, MADE, table } from './markdown.ts'

const FAMILIES: readonly (readonly [EventFamily, string])[] = [
  ['process', 'The process'],
  ['raft', 'Elections and leaders'],
  ['replica', 'Replicas and members'],
  ['shard', 'Splits and merges'],
  ['log', 'The log'],
  ['snapshot', 'Snapshots'],
  ['storage', 'Storage'],
  ['placement', 'The placement driver'],
  ['transport', 'Connections'],
  ['gateway', 'The gateway'],
  ['events', 'The events themselves'],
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

What a store tells of itself, ${all.length} types. Each event has an \`id\`, \`ts\`, \`level\`, \`type\` and \`store\`, and where they apply \`group\` (the shard), \`term\`, \`index\`, \`peer\` (another store) and \`traceId\`; the last column
below is its \`data\`. They go to standard error from \`observability.log.level\` on, and all of them into a bounded history in the data directory. \`GET /events\` and \`flotilla events\` show those of all stores as one list.
Types marked \`on demand\` happen with every write; they exist only while somebody asks for exactly them: \`flotilla events -f --type log_committed\`.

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

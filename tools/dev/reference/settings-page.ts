/** `docs/reference/configuration.md`, from the schema of the configuration. */
import { SETTINGS, type Setting } from '../../../src/server/config/index.ts'
import { code, MADE, table } from './markdown.ts'

const SECTIONS: Readonly<Record<string, string>> = {
  cluster: 'The cluster',
  store: 'The store',
  transport: 'The way to the other stores',
  storage: 'The disk',
  watch: 'Watches',
  raft: 'Raft',
  placement: 'Shards and their places',
  gateway: 'The gateway',
  observability: 'What a store tells of itself',
}

const INTRODUCTION = `# Configuration

A store reads YAML or JSON: \`flotilla start -c FILE\`. \`flotilla init\` writes such a file with comments, \`flotilla config validate FILE\` checks one and names every mistake with its line.

\`\`\`yaml
cluster:
  id: dev
  bootstrap: { stores: [s1, s2, s3], replicas: 3, shards: 8 }
store:
  id: s1
  dir: ./data/s1
  labels: { host: a, zone: z1 }
transport:
  servers: [nats://127.0.0.1:4222]
gateway:
  listen: 127.0.0.1:8080
\`\`\`

- **Who wins:** flags (\`--set raft.tickMs=20\`) beat the environment (\`FLOTILLA_RAFT__TICK_MS=20\`; only names with \`__\` are settings), which beats the file, which beats the defaults.
- **Mistakes** are errors: unknown keys, wrong types and contradictions, all at once, with file, line and column.
- **Sizes** are written \`64MiB\`, **durations** \`5m\`, **paths** in full, because only shells replace \`~\`.
- **Encoding:** UTF-8, or UTF-16 as Windows saves it.
- **While the cluster runs**, settings marked *live* can be changed for all stores, through any of them: \`flotilla config set NAME VALUE\` or \`PATCH /admin/config\`. The placement driver keeps them; they beat flags, environment and file on every store, take effect without a restart,
  and hold for stores that start or join later. \`null\` returns a setting to what the process was started with.
- \`flotilla config show --effective\` lists every setting with its value, default and source, \`flotilla config history\` who changed what.`

export function settingsPage(): string {
  const all = [...SETTINGS.values()]
  const sections = Object.entries(SECTIONS).map(([section, title]) => {
    const rows = all
      .filter(({ name }) => name.startsWith(`${section}.`) || (name === 'feeds' && section === 'watch'))
      .map((setting) => [code(setting.name), defaultText(setting), setting.dynamic ? 'live' : '', setting.meaning])
    return `## ${title}\n\n${table(['setting', 'default', '', 'meaning'], rows)}\n`
  })
  return `${MADE}\n\n${INTRODUCTION}\n\n${sections.join('\n')}`
}

function defaultText({ default: value, leaf }: Setting): string {
  if (value === undefined) return ''
  const printed = leaf.print === undefined ? value : leaf.print(value)
  if (Array.isArray(printed)) return code(`[${printed.join(', ')}]`)
  return code(typeof printed === 'string' ? printed : JSON.stringify(printed))
}

/** Generates docs/reference/configuration.md from the configuration schema. */
import { SETTINGS, type Setting } from '../../../src/config/index.ts'
import { code, MADE, table } from './markdown.ts'

const SECTIONS: Readonly<Record<string, string>> = {
  cluster: 'Cluster',
  store: 'Store',
  transport: 'Transport',
  storage: 'Storage',
  watch: 'Watches',
  raft: 'Raft',
  placement: 'Placement',
  gateway: 'Gateway',
  observability: 'Observability',
}

const INTRODUCTION = `# Configuration

A store reads a YAML or JSON file: \`flotilla start -c FILE\`. Generate a commented file with \`flotilla init\`, and check it
with \`flotilla config validate FILE\`.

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

- **Precedence**, from highest to lowest: flags (\`--set raft.tickMs=20\`), environment variables
  (\`FLOTILLA_RAFT__TICK_MS=20\`; only names with \`__\` are settings), the file, and the defaults.
- **Validation** reports all unknown keys, wrong types and conflicting values at once, with file, line and column.
- **Units:** write sizes as \`64MiB\` and durations as \`5m\`. \`~\` is not expanded in paths.
- **Encoding:** UTF-8 or UTF-16.
- **Live settings** can be changed cluster-wide, without a restart, by \`flotilla config set NAME VALUE\` or
  \`PATCH /admin/config\` on any store. The placement driver stores them. They override all other sources, including on
  stores that start or join later. Setting \`null\` restores each process's startup value, or the
  [recorded value](../operations/scaling.md#placement-settings) of a placement setting.
- \`flotilla config show --effective\` lists each setting's value, default and source. \`flotilla config history\` lists
  changes and their authors. A running store shows the defaults that it has chosen for the compression, memory budget,
  cache size, log sizes and the reserve of the data disk.`

export function settingsPage(): string {
  const all = [...SETTINGS.values()]
  const sections = Object.entries(SECTIONS).map(([section, title]) => {
    const rows = all
      .filter(
        ({ name }) =>
          name.startsWith(`${section}.`) ||
          (name === 'feeds' && section === 'watch') ||
          (name === 'machines' && section === 'store'),
      )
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

/**
 * Who may import whom, as data, and the rules that hold the sources to it. The layout of the program is this table: arrows point down, and
 * an arrow that is not here is a mistake. Text, documents and the package manifest have files of their own beside this one.
 */
import { folderOf, type Repository, resolveImport, type SourceFile } from './repository.ts'

interface Arrows {
  /** May be used when the program runs. */
  readonly uses: readonly string[]
  /** Only types of these: nothing of them is loaded. */
  readonly types?: readonly string[]
}

/**
 * Where the table differs from the first drawing of the layout:
 * - `protocol`, `router` and `client` know `machine`: the commands and results of the key-value machine are what travels, and a second
 *   vocabulary beside them would have to be translated per operation on the hot path. `machine` is pure and lies below all three.
 * - `router` does not open transports: it is handed one, so it needs only the type. The same holds for `placement`, `store` and `askStore` in `protocol`.
 * - `gateway` spells key bounds as `shard-map` does, so it uses its pure text functions; it knows nothing of `machine`, `transport` or `store`.
 * - `tools` speaks HTTP to a store and needs `server` only to start one, `storage` to make its directory, `gateway` to
 *   describe its routes in the reference pages, and `router` to compare the positions of watches, whose tokens it spells; `bench` is a client that also measures single parts (`bench/micro`).
 */
export const IMPORT_TABLE: Readonly<Record<string, Arrows>> = {
  'shard-map': { uses: [] },
  base: { uses: [] },
  raft: { uses: ['base'] },
  storage: { uses: ['base'], types: ['raft'] },
  machine: { uses: ['base', 'shard-map'], types: ['storage'] },
  protocol: { uses: ['base', 'shard-map', 'machine'], types: ['raft', 'transport'] },
  transport: { uses: ['base'] },
  broker: { uses: ['base'] },
  store: { uses: ['base', 'shard-map', 'raft', 'machine', 'protocol', 'storage'], types: ['transport'] },
  placement: { uses: ['base', 'shard-map', 'machine', 'protocol', 'store'], types: ['transport'] },
  router: { uses: ['base', 'shard-map', 'machine', 'protocol'], types: ['transport'] },
  http: { uses: [], types: ['base'] },
  'http-node': { uses: ['http'] },
  client: { uses: ['base', 'protocol', 'http'], types: ['shard-map', 'machine', 'router'] },
  gateway: { uses: ['base', 'shard-map', 'protocol'], types: ['router'] },
  observe: { uses: ['base'] },
  /** Runs in browsers, so it has nothing below it; of the gateway it knows the types of its documents. */
  console: { uses: [], types: ['gateway'] },
  server: {
    uses: [
      'base',
      'shard-map',
      'raft',
      'machine',
      'storage',
      'protocol',
      'transport',
      'broker',
      'store',
      'placement',
      'router',
      'client',
      'http-node',
      'gateway',
      'observe',
    ],
  },
  /** One more caller of the client, for programs written for `abstract-level`; nothing imports it. */
  level: { uses: ['base', 'protocol', 'server'], types: ['client'] },
  /** Helpers over any client, for programs; nothing imports them. */
  recipes: { uses: ['protocol', 'client'] },
  /** The checkers need only the ground floor; the simulator beside them is one more composition root, and reads the records that machines write. */
  testing: {
    uses: ['base', 'shard-map', 'machine', 'storage', 'protocol', 'transport', 'store', 'router', 'server'],
    types: ['raft'],
  },
  /** `src/index.ts`, what applications import. */
  src: { uses: ['server', 'client', 'protocol', 'observe'], types: ['base'] },
  tools: {
    uses: [
      'base',
      'shard-map',
      'protocol',
      'broker',
      'storage',
      'observe',
      'gateway',
      'router',
      'server',
      'testing',
      'http',
      'http-node',
    ],
  },
  bench: { uses: ['src', 'base', 'storage', 'broker', 'transport', 'observe'], types: ['raft'] },
}

/** Each npm package has the folders that may know it, and a reason where there are several. */
export const PACKAGE_OWNERS: Readonly<Record<string, readonly string[]>> = {
  nats: ['transport', 'bench', 'tools'], // bench: JetStream is one of the systems it compares with; tools: and one that keys move in from
  ioredis: ['tools'],
  '@msgpack/msgpack': ['machine', 'transport', 'gateway'], // machine: documents, which protocol borrows; frames; request bodies in MessagePack
  'classic-level': ['storage', 'tools'], // tools: the migration ledger
  'abstract-level': ['storage', 'level'], // storage: LevelDB below; level: the same interface above
  piscina: ['storage'],
  'eventsource-parser': ['http'],
  hono: ['gateway'],
  zod: ['server', 'gateway'], // the schema of the configuration; the schemas of the OpenAPI document
  yaml: ['server', 'tools'], // reading configuration; writing that of the demo's stores
  'prom-client': ['observe'],
  pino: ['observe'],
  '@opentelemetry/exporter-trace-otlp-http': ['observe'], // loaded when traces are wanted, as the two below
  '@opentelemetry/resources': ['observe'],
  '@opentelemetry/sdk-trace': ['observe'],
  commander: ['tools', 'bench'], // the two command lines
  'cli-table3': ['tools'],
  esbuild: ['tools'],
  '@tsd/typescript': ['tools'],
}

/** Everybody's proof may look inside what it proves, and measures as well as tests. */
function isProof(file: SourceFile): boolean {
  return folderOf(file.path) === 'test'
}

function isProgramImport(specifier: string): boolean {
  return !specifier.startsWith('.') && !specifier.startsWith('node:')
}

export function forbiddenArrows({ sources }: Repository): string[] {
  return sources.flatMap((file) => {
    if (isProof(file)) return []
    const from = folderOf(file.path)
    const arrows = IMPORT_TABLE[from]
    if (arrows === undefined) return [`${file.path}: the import table does not know the folder ${from}`]
    return file.imports.flatMap(({ specifier, isType }) => {
      if (!specifier.startsWith('.')) return []
      const to = folderOf(resolveImport(file.path, specifier))
      if (to === from || arrows.uses.includes(to) || (isType && arrows.types?.includes(to))) return []
      const instead = arrows.types?.includes(to) ? 'only types of' : 'not'
      return [`${file.path}: ${from} imports ${to} (${specifier}), but may use ${instead} it`]
    })
  })
}

export function pastTheIndex({ sources }: Repository): string[] {
  return sources.flatMap((file) =>
    file.imports.flatMap(({ specifier }) => {
      if (isProof(file) || !specifier.startsWith('.')) return []
      const target = resolveImport(file.path, specifier)
      if (folderOf(target) === folderOf(file.path) || target.endsWith('/index.ts')) return []
      return [`${file.path}: imports ${target}; other folders are imported through their index.ts`]
    }),
  )
}

export function foreignPackages({ sources }: Repository): string[] {
  return sources.flatMap((file) =>
    file.imports.flatMap(({ specifier }) => {
      if (isProof(file) || !isProgramImport(specifier)) return []
      const name = packageOf(specifier)
      if (PACKAGE_OWNERS[name]?.includes(folderOf(file.path))) return []
      return [`${file.path}: imports ${name}, which belongs to ${PACKAGE_OWNERS[name]?.join(', ') ?? 'nobody'}`]
    }),
  )
}

function packageOf(specifier: string): string {
  const parts = specifier.split('/')
  return parts.slice(0, specifier.startsWith('@') ? 2 : 1).join('/')
}

const COMMAND_LINE = 'tools/program.ts'
/** What all commands need. */
const LIGHT_FOLDERS = new Set(['tools', 'base', 'protocol', 'http', 'http-node', 'shard-map', 'gateway/documents'])

/** `flotilla get` must not wait until everything that a store is made of was read and compiled. */
export function heavyCommandLine({ sources }: Repository): string[] {
  const byPath = new Map(sources.map((source) => [source.path, source]))
  const isLight = (path: string): boolean =>
    LIGHT_FOLDERS.has(folderOf(path)) || LIGHT_FOLDERS.has(path.split('/').slice(1, 3).join('/'))
  const reached = new Set([COMMAND_LINE])
  const findings: string[] = []
  for (const path of reached) {
    for (const { specifier, isType, isLate } of byPath.get(path)?.imports ?? []) {
      if (isType || isLate || !specifier.startsWith('.')) continue
      const target = resolveImport(path, specifier)
      if (isLight(target)) reached.add(target)
      else findings.push(`${path}: every command loads ${target}; import it where it is needed`)
    }
  }
  return findings
}

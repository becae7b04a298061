/** The dependency table of the components, and the rules that enforce it. An import that is not listed is an error. */
import { folderOf, type Repository, resolveImport, type SourceFile } from '../support/repository.ts'

interface Arrows {
  /** Allowed runtime imports. */
  readonly uses: readonly string[]
  /** Allowed type-only imports. */
  readonly types?: readonly string[]
}

/**
 * Less obvious dependencies:
 * - `protocol`, `router` and `client` import `machine`, because its commands and results are the wire types. Separate
 *   types would need a conversion per operation. `machine` is pure.
 * - `router`, `placement`, `store` and `protocol` are given a transport, so they import only its type.
 * - `gateway` uses the key formatting of `shard-map`. It does not import `machine`, `transport` or `store`.
 * - `tools` uses HTTP. It imports `node` to start a store and to generate the route reference, `storage` to create
 *   its directory, `gateway` for its documents, and `router` to compare resume tokens.
 */
export const IMPORT_TABLE: Readonly<Record<string, Arrows>> = {
  'shard-map': { uses: [] },
  base: { uses: [] },
  raft: { uses: ['base'] },
  chunks: { uses: ['base'] },
  storage: { uses: ['base', 'chunks', 'installation'], types: ['raft'] },
  machine: { uses: ['base', 'shard-map'], types: ['storage'] },
  protocol: { uses: ['base', 'shard-map', 'machine'], types: ['raft', 'transport'] },
  transport: { uses: ['base'] },
  broker: { uses: ['base'] },
  store: { uses: ['base', 'chunks', 'shard-map', 'raft', 'machine', 'protocol', 'storage'], types: ['transport'] },
  placement: { uses: ['base', 'shard-map', 'machine', 'protocol', 'store'], types: ['transport'] },
  router: { uses: ['base', 'shard-map', 'machine', 'protocol'], types: ['transport'] },
  client: { uses: ['base', 'protocol'], types: ['shard-map', 'machine', 'router'] },
  executor: { uses: ['base', 'protocol', 'client'], types: ['shard-map', 'machine', 'router'] },
  gateway: { uses: ['base', 'chunks', 'installation', 'shard-map', 'protocol', 'gateway-client'], types: ['router'] },
  bundling: { uses: [] },
  installation: { uses: [] },
  subprocess: { uses: [] },
  observe: { uses: ['base'] },
  /** Runs in browsers and imports only the gateway's response types. */
  console: { uses: [], types: ['gateway'] },
  /** Of `placement`, it imports only the table of settings. */
  config: { uses: ['base', 'storage', 'transport', 'placement'] },
  system: { uses: ['bundling', 'installation', 'base', 'protocol'], types: ['client'] },
  'machine-modules': { uses: ['installation', 'system', 'base', 'protocol', 'client', 'executor'] },
  identity: { uses: ['base', 'shard-map', 'machine', 'protocol', 'transport', 'store'], types: ['storage'] },
  diagnostics: {
    uses: ['system', 'base', 'shard-map', 'machine', 'protocol', 'gateway', 'observe', 'config'],
    types: ['storage', 'transport', 'store', 'router', 'client', 'executor'],
  },
  /** Not a folder: the rule of a feature's `job`, which works in the background through a router. */
  job: { uses: ['system', 'base', 'protocol', 'transport'], types: ['router', 'gateway', 'config'] },
  /**
   * Not a folder: the rule of a feature's `client`, which runs a recipe for that feature's routes. It keeps the client
   * and the recipes out of `src/gateway` itself.
   */
  'gateway-client': { uses: ['base', 'protocol', 'client', 'recipes'], types: ['machine', 'router', 'gateway'] },
  node: {
    uses: [
      'installation',
      'system',
      'base',
      'chunks',
      'shard-map',
      'machine',
      'storage',
      'protocol',
      'transport',
      'broker',
      'store',
      'placement',
      'router',
      'client',
      'executor',
      'machine-modules',
      'gateway',
      'observe',
      'config',
      'identity',
      'diagnostics',
      'features',
    ],
  },
  embed: {
    uses: [
      'system',
      'base',
      'shard-map',
      'protocol',
      'transport',
      'store',
      'placement',
      'router',
      'client',
      'executor',
      'gateway',
      'config',
      'diagnostics',
      'node',
      'features',
    ],
    types: ['observe'],
  },
  /** The `abstract-level` adapter. Only the benchmarks import it. */
  'adapters/level': { uses: ['bundling', 'base', 'protocol', 'client', 'system', 'embed'] },
  'adapters/keyv': { uses: ['base', 'client'] },
  'adapters/unstorage': { uses: ['base', 'client'] },
  /** Application helpers built on `Client`. No layer imports them. */
  recipes: { uses: ['base', 'protocol', 'client'] },
  /** The checkers need only `base`. The simulator is a composition root and also decodes state machine records. */
  testing: {
    uses: [
      'bundling',
      'base',
      'chunks',
      'shard-map',
      'machine',
      'storage',
      'protocol',
      'transport',
      'store',
      'placement',
      'router',
      'identity',
      'node',
      'features',
    ],
    types: ['raft', 'client', 'executor'],
  },
  /** The public entry point, `src/index.ts`. */
  src: { uses: ['bundling', 'embed', 'diagnostics', 'client', 'protocol', 'observe'], types: ['base'] },
  tools: {
    uses: [
      'recipes',
      'base',
      'chunks',
      'shard-map',
      'protocol',
      'broker',
      'storage',
      // The placement simulator measures load as a store does.
      'store',
      'observe',
      'gateway',
      'router',
      'config',
      'system',
      'node',
      'embed',
      'testing',
      'client',
      'subprocess',
    ],
  },
  bench: { uses: ['src', 'recipes', 'adapters/level', 'base', 'storage', 'subprocess'] },
}

/**
 * A feature, `src/features/NAME/`, consists of an `index.ts` and one file or folder per role. A role is checked as if it
 * were part of its layer, and so is an import of another role. The composition roots, whose rows list `features`, are
 * the only importers of a feature. They mostly use the lists, `src/features/ROLE.ts`, which collect one role of all.
 */
const LAYER_OF_ROLE: Readonly<Record<string, string>> = {
  messages: 'protocol',
  store: 'store',
  driver: 'placement',
  router: 'router',
  routes: 'gateway',
  job: 'job',
  client: 'gateway-client',
}
const FEATURE_INDEX = /^src\/features\/([\w-]+\/)?index\.ts$/
const FEATURE_LIST = /^src\/features\/[\w-]+\.ts$/

/** The row of the table that applies to a file. It is `features` for a feature's file that has no role. */
function layerOf(path: string): string {
  const [, role = ''] = /^src\/features\/(?:[\w-]+\/)?([\w-]+)(?:\.ts$|\/)/.exec(path) ?? []
  return LAYER_OF_ROLE[role] ?? folderOf(path)
}

/** Like `folderOf`, but each feature is a component of its own. */
function componentOf(path: string): string {
  return /^src\/(features\/[\w-]+)\//.exec(path)?.[1] ?? folderOf(path)
}

/** The components that may import each npm package. */
export const PACKAGE_OWNERS: Readonly<Record<string, readonly string[]>> = {
  nats: ['transport', 'bench', 'tools'], // bench: the JetStream comparison; tools: migration from JetStream
  '@aws-sdk/client-s3': ['tools'],
  '@peculiar/x509': ['tools'], // loaded only by `flotilla cluster`, like the polyfill that it requires
  'reflect-metadata': ['tools'],
  ioredis: ['tools', 'bench'],
  '@msgpack/msgpack': ['machine', 'transport', 'gateway', 'client'], // documents, frames and HTTP bodies
  'classic-level': ['storage', 'tools', 'bench'], // tools: the migration ledger; bench: the embedded comparison
  'rocksdb-native': ['storage'],
  'abstract-level': ['storage', 'adapters/level'],
  croner: ['executor'],
  snappyjs: ['storage'],
  piscina: ['storage'],
  'eventsource-parser': ['client'],
  '@hono/node-server': ['gateway'],
  hono: ['gateway'],
  zod: ['config', 'diagnostics', 'gateway'], // the schemas of the configuration, of queries and of the OpenAPI document
  yaml: ['config', 'tools'], // reading the configuration; writing the demo's
  'prom-client': ['observe'],
  pino: ['observe'],
  'safe-stable-stringify': ['observe'],
  '@opentelemetry/exporter-trace-otlp-http': ['observe'], // loaded only if tracing is enabled, like the next two
  '@opentelemetry/resources': ['observe'],
  '@opentelemetry/sdk-trace': ['observe'],
  commander: ['tools', 'bench'], // the two command lines
  'cli-table3': ['tools'],
  esbuild: ['tools'],
  '@tsd/typescript': ['tools'],
}

/** Tests and benchmarks may import internals. */
function isProof(file: SourceFile): boolean {
  return folderOf(file.path) === 'test'
}

function isProgramImport(specifier: string): boolean {
  return !specifier.startsWith('.') && !specifier.startsWith('node:')
}

export function forbiddenArrows({ sources }: Repository): string[] {
  return sources.flatMap((file) => {
    if (isProof(file)) return []
    const from = layerOf(file.path)
    const arrows: Arrows | undefined = FEATURE_INDEX.test(file.path) ? { uses: [] } : IMPORT_TABLE[from]
    if (arrows === undefined && from === 'features')
      return [`${file.path}: a feature's file must have one of the roles ${Object.keys(LAYER_OF_ROLE).join(', ')}`]
    if (arrows === undefined) return [`${file.path}: the import table does not know the folder ${from}`]
    return file.imports.flatMap(({ specifier, isType }) => {
      if (!specifier.startsWith('.')) return []
      const target = resolveImport(file.path, specifier)
      const isOwn = componentOf(target) === componentOf(file.path)
      if (isOwn && from === 'features') return []
      if (FEATURE_LIST.test(file.path) && FEATURE_INDEX.test(target)) return []
      const to = isOwn ? layerOf(target) : folderOf(target)
      if ((to === from && to !== 'features') || arrows.uses.includes(to) || (isType && arrows.types?.includes(to)))
        return []
      const instead = arrows.types?.includes(to) ? 'only types of' : 'not'
      return [`${file.path}: ${from} imports ${to} (${specifier}), but may use ${instead} it`]
    })
  })
}

/** Files that are loaded on demand. A dynamic import of their folder's index would load the whole folder. */
const LAZY_ENTRIES = new Set(['src/config/print.ts', 'src/features/routes.ts'])

export function pastTheIndex({ sources }: Repository): string[] {
  return sources.flatMap((file) =>
    file.imports.flatMap(({ specifier, isLate }) => {
      if (isProof(file) || !specifier.startsWith('.')) return []
      const target = resolveImport(file.path, specifier)
      if (componentOf(target) === componentOf(file.path) || target.endsWith('/index.ts')) return []
      if (isLate && LAZY_ENTRIES.has(target)) return []
      return [`${file.path}: imports ${target}; other folders are imported through their index.ts`]
    }),
  )
}

export function foreignPackages({ sources }: Repository): string[] {
  return sources.flatMap((file) =>
    file.imports.flatMap(({ specifier }) => {
      if (isProof(file) || !isProgramImport(specifier)) return []
      const name = packageOf(specifier)
      if (PACKAGE_OWNERS[name]?.includes(layerOf(file.path))) return []
      return [`${file.path}: imports ${name}, which belongs to ${PACKAGE_OWNERS[name]?.join(', ') ?? 'nobody'}`]
    }),
  )
}

function packageOf(specifier: string): string {
  const parts = specifier.split('/')
  return parts.slice(0, specifier.startsWith('@') ? 2 : 1).join('/')
}

const COMMAND_LINE = 'tools/program.ts'
/** The modules that every command loads. */
const LIGHT_FOLDERS = new Set([
  'tools',
  'base',
  'protocol',
  'client',
  'chunks',
  'shard-map',
  'gateway/documents',
  'storage/files',
])

/** Client commands such as `flotilla get` must not load the server, to keep start-up fast. */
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

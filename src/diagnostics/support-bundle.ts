/**
 * Builds a support bundle for offline troubleshooting. Secrets are redacted according to the configuration schema. User
 * keys and values are never collected, and shard bounds are removed.
 */
import { readdir, stat } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import v8 from 'node:v8'
import { gzip } from 'node:zlib'
import type { Shard } from '../../shard-map/index.ts'
import { type Clock, errorMessage } from '../base/index.ts'
import { type Config, redactConfig } from '../config/index.ts'
import type { EventsPort, MetricsPage } from '../gateway/index.ts'
import { lazyPart, VERSION } from '../system/index.ts'
import type { ObservedNode } from './read-metrics.ts'
import { type TarFile, writeTar } from './tar.ts'

const loadPrinter = /* @__PURE__ */ lazyPart('the YAML printer', () => import('../config/print.ts'))

export interface BundleSources {
  /** A storeless gateway supplies only a router and its readiness. */
  readonly node: ObservedNode | Pick<ObservedNode, 'router' | 'notReady'>
  readonly config: Config
  readonly metrics: MetricsPage
  readonly events: EventsPort
  readonly clock: Clock
}

const EVENTS_MAX = 2_000
const REPLICAS_MAX = 500
const FILES_MAX = 5_000
const QUERY_TIMEOUT_MS = 3_000

/** Returns a gzipped tar archive, even if some files could not be collected. */
export async function makeBundle(sources: BundleSources): Promise<Buffer> {
  const { clock, config } = sources
  const wallMs = clock.wallMs()
  const folder = `flotilla-${config.store.id.replace(/[^A-Za-z0-9._-]/g, '_').slice(0, 40)}`
  const files: TarFile[] = []
  for (const [name, make] of parts(sources)) {
    files.push({ name: `${folder}/${name}`, content: Buffer.from(await contentOrError(make)) })
  }
  return promisify(gzip)(writeTar(files, wallMs))
}

/** Replaces a file's content with the error if collecting it fails. */
async function contentOrError(make: () => Promise<string> | string): Promise<string> {
  try {
    return await make()
  } catch (error) {
    return `could not be collected: ${errorMessage(error)}\n`
  }
}

async function configText(config: Config): Promise<string> {
  // An embedded store needs YAML for nothing else.
  const { formatConfig } = await loadPrinter()
  return formatConfig(redactConfig(config))
}

type Part = readonly [name: string, make: () => Promise<string> | string]

function parts({ node, config, metrics, events, clock }: BundleSources): Part[] {
  const { admin } = node.router
  const callOptions = { timeoutMs: QUERY_TIMEOUT_MS }
  return [
    ['README.txt', () => ('store' in node ? README : README_WITHOUT_STORE)],
    ['process.json', () => json(describeProcess(clock))],
    ['config.yaml', () => configText(config)],
    ['ready.json', () => json({ reasons: node.notReady() })],
    ['metrics.txt', () => metrics.metrics()],
    [
      'map.json',
      async () => {
        const map = await admin.map(callOptions)
        return json({ ...map, placement: withoutKeys(map.placement), shards: map.shards.map(withoutKeys) })
      },
    ],
    ['events.ndjson', async () => lines(await events.query({}, EVENTS_MAX))],
    ...('store' in node ? partsOfStore(node, config) : []),
  ]
}

function partsOfStore(node: ObservedNode, { store }: Config): Part[] {
  return [
    ['store.json', async () => json(await node.router.admin.describeStore(node.id, { timeoutMs: QUERY_TIMEOUT_MS }))],
    ['replicas.ndjson', async () => lines(await describeReplicas(node))],
    ['files.ndjson', async () => lines(await listFiles(store.dir))],
  ]
}

const README = `This is the support bundle of one store of a Flotilla cluster.

process.json     process, machine and memory information
config.yaml      the configuration, with secrets redacted
ready.json       the reasons for not being ready, if any
metrics.txt      all metrics in Prometheus format
map.json         the shard map without key bounds
events.ndjson    recent events, newest first
store.json       the store's status
replicas.ndjson  the internal state of its replicas
files.ndjson     the files in the data directory and their sizes

It contains no keys or values. It does contain host names, addresses, labels and token names: review it before sharing.\n`

const README_WITHOUT_STORE = README.replace('one store', 'a gateway without a store').replace(
  /^(?:store|replicas|files)\..*\n/gm,
  '',
)

function describeProcess(clock: Clock): unknown {
  return {
    version: VERSION,
    at: new Date(clock.wallMs()).toISOString(),
    node: process.version,
    versions: process.versions,
    platform: process.platform,
    arch: process.arch,
    kernel: os.release(),
    processors: os.cpus().map(({ model }) => model),
    loadAverage: os.loadavg(),
    memory: { total: os.totalmem(), free: os.freemem(), ...process.memoryUsage() },
    heap: v8.getHeapStatistics(),
    heapSpaces: v8.getHeapSpaceStatistics(),
    usage: process.resourceUsage(),
    uptimeSeconds: Math.floor(process.uptime()),
    pid: process.pid,
    resources: countOf(process.getActiveResourcesInfo()),
  }
}

function countOf(names: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1
  return counts
}

/** Shard bounds are user keys. */
function withoutKeys(shard: Shard | undefined): unknown {
  if (shard === undefined) return undefined
  const { start: _start, end: _end, ...others } = shard
  return others
}

async function describeReplicas(node: ObservedNode): Promise<unknown[]> {
  const groups = [...node.store.replicas.keys()].sort((left, right) => left - right).slice(0, REPLICAS_MAX)
  return Promise.all(
    groups.map(async (group) => {
      const replica = await node.router.admin.describeReplica(node.id, group, { timeoutMs: QUERY_TIMEOUT_MS })
      return { ...(replica as object), shard: withoutKeys((replica as { readonly shard: Shard }).shard) }
    }),
  )
}

async function listFiles(directory: string): Promise<unknown[]> {
  const found: unknown[] = []
  const names = await readdir(directory, { recursive: true })
  for (const name of names.sort().slice(0, FILES_MAX)) {
    const facts = await stat(path.join(directory, name)).catch(() => undefined)
    // The file may have been deleted since the listing.
    if (facts === undefined || !facts.isFile()) continue
    found.push({ name, bytes: facts.size, changed: facts.mtime.toISOString() })
  }
  return found
}

function json(value: unknown): string {
  return `${JSON.stringify(value, undefined, 2)}\n`
}

function lines(values: readonly unknown[]): string {
  return values.map((value) => `${JSON.stringify(value)}\n`).join('')
}

/** Runs Flotilla stores and their brokers on loopback, with a minimal configuration. */
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { assert, present } from '../../src/base/index.ts'
import { ClusterLauncher, waitUntilReady } from '../../src/subprocess/index.ts'
import {
  FlotillaLeaders,
  flotillaDialect,
  flotillaTransactions,
  HttpTarget,
  HttpTransactionTarget,
} from '../http/index.ts'
import { OperatingError } from '../operating-error.ts'
import { FlotillaClientTarget, flotillaBatchWriter } from '../targets/index.ts'
import { type Child, type ChildProcesses, pausing } from './child-processes.ts'
import { findProgram, freePorts, isListening } from './host.ts'
import { packageRoot } from './package-root.ts'
import type { RunningSystem, System, SystemName } from './system.ts'

const STORES = 3
const UNREACHABLE_OPS_PER_SECOND = 1_000_000
/** The time allowed for bootstrap on two cores. */
const READY_MS_PER_STORE = 10_000
const READY_MS_PER_SHARD = 20
/** One client serves all lanes, as in an application; it batches what they send in one turn. */
const CLIENTS = 1
const ASK_MS = 10_000

export interface FlotillaShape {
  readonly name?: SystemName
  /** Defaults to 3. */
  readonly stores?: number
  /** The number of stores that bootstrap the cluster. The others join it. Defaults to all. */
  readonly initialStores?: number
  /** Defaults to 1. Stores are assigned round-robin, and native clients use the first. */
  readonly brokers?: number
  /** Defaults to true. */
  readonly splitsByLoad?: boolean
  /** The bootstrap shard count. */
  readonly shards?: number
  /** The delay added to each log sync of the last store. */
  readonly slowSyncMs?: number
  readonly engine?: string
  /** The time allowed for start-up. By default, it depends on the size of the cluster. */
  readonly readyMs?: number
  /** Paths of modules that export state machines. */
  readonly machines?: readonly string[]
  /** The `gateway` section of the configuration. */
  readonly gateway?: object
}

export interface RunningFlotilla extends RunningSystem {
  readonly launcher: ClusterLauncher<Child>
  /** In the order of `stores` and `metricsUrls`. */
  readonly storeIds: readonly string[]
  readonly stores: readonly Child[]
  readonly brokers: readonly Child[]
  /** Restarts an exited store and waits until the cluster is ready. */
  restart(index: number): Promise<void>
}

export class FlotillaSystem implements System {
  readonly name: SystemName
  readonly #shape: FlotillaShape
  readonly #children: ChildProcesses
  readonly #broker = findProgram('nats-server', 'NATS_SERVER_BIN')
  /** FLOTILLA_BIN measures another build than this package's own. */
  readonly tool = process.env.FLOTILLA_BIN || join(packageRoot(), 'dist', 'tools', 'flotilla.js')

  constructor(children: ChildProcesses, shape: FlotillaShape = {}) {
    this.#children = children
    this.#shape = shape
    this.name = shape.name ?? 'flotilla'
  }

  missing(): string | undefined {
    if (!existsSync(this.tool)) return 'Flotilla is not built: npm run build (or set FLOTILLA_BIN)'
    if (this.#broker === undefined) {
      return 'nats-server is not installed: apt-get install nats-server (or set NATS_SERVER_BIN)'
    }
    return undefined
  }

  async version(): Promise<string> {
    assert(this.#broker !== undefined, 'nats-server is missing')
    const manifest: { version?: unknown } = JSON.parse(readFileSync(join(packageRoot(), 'package.json'), 'utf8'))
    const { stdout } = await promisify(execFile)(this.#broker, ['--version'])
    return `flotilla ${manifest.version} with ${stdout.trim().replace(/: v?/, ' ')}`
  }

  /** Reuses any existing data in `directory`. */
  async start(directory: string): Promise<RunningFlotilla> {
    assert(this.#broker !== undefined, 'no broker to start')
    const { stores: storeCount = STORES, brokers: brokerCount = 1, shards } = this.#shape
    const ports = { clients: await freePorts(brokerCount), routes: await freePorts(brokerCount) }
    const brokers = await startBrokers(this.#children, this.#broker, ports, directory)
    const brokerUrlOf = (i: number): string => `nats://127.0.0.1:${ports.clients[i % brokerCount]}`
    const brokerUrl = brokerUrlOf(0)
    const ids = Array.from({ length: storeCount }, (_, i) => `s${i + 1}`)
    const launcher: ClusterLauncher<Child> = new ClusterLauncher({
      clusterId: 'bench',
      root: directory,
      stores: this.#shape.initialStores ?? storeCount,
      shards,
      // A store that the caller adds uses the first broker.
      brokerUrlOf: (id) => brokerUrlOf(Math.max(0, ids.indexOf(id))),
      sectionsOf: () => sectionsOf(this.#shape),
      spawn: (id, file) => {
        const flags = id === ids.at(-1) ? slowDiskFlags(this.#shape) : []
        return this.#children.start(
          `store ${id}`,
          process.execPath,
          [...flags, this.tool, 'start', '-c', file],
          directory,
        )
      },
    })
    for (const id of ids) await launcher.reserve(id)
    const stores = launcher.ids.map((id) => launcher.start(id))
    const readyMs = this.#shape.readyMs ?? READY_MS_PER_STORE * storeCount + READY_MS_PER_SHARD * (shards ?? 0)
    await launcher.waitReady(launcher.ids, readyMs, brokers)
    const joining = ids.slice(stores.length)
    stores.push(...joining.map((id) => launcher.start(id)))
    await launcher.waitReady(joining, readyMs, brokers)
    const endpoints = ids.map((id) => launcher.endpoint(id))
    return {
      launcher,
      storeIds: ids,
      stores,
      brokers,
      restart: async (i) => {
        stores[i] = launcher.start(present(ids[i], 'a store of the cluster'))
        await launcher.waitReady(ids, readyMs, brokers)
      },
      pause: () => pausing([...brokers, ...stores]).pause(),
      resume: () => pausing([...brokers, ...stores]).resume(),
      get pids() {
        return [...brokers, ...stores].map((child) => child.pid)
      },
      metricsUrls: ids.map((id) => `http://${launcher.address(id)}/metrics`),
      target: (access) => {
        if (access === 'native') return new FlotillaClientTarget({ url: brokerUrl, clients: CLIENTS })
        if (access === 'client') {
          const url = endpoints.map(({ port }) => `http://127.0.0.1:${port}`).join(',')
          return new FlotillaClientTarget({ url, clients: CLIENTS })
        }
        const leaders = access === 'http-leaders' ? new FlotillaLeaders(endpoints) : undefined
        return new HttpTarget(flotillaDialect(), endpoints, leaders)
      },
      transactionTarget: () => new HttpTransactionTarget(flotillaTransactions, endpoints),
      batchWriter: () => flotillaBatchWriter(brokerUrl),
      stop: async () => {
        // Stop the stores first, because graceful shutdown needs the broker.
        await Promise.all(stores.map((store) => store.stop()))
        await Promise.all(brokers.map((broker) => broker.stop()))
      },
    }
  }
}

/** Sends a GET, or a POST of `body`, to the first gateway. */
export async function ask<Document>({ metricsUrls }: RunningFlotilla, path: string, body?: object): Promise<Document> {
  const post = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }
  const signal = AbortSignal.timeout(ASK_MS)
  const response = await fetch(new URL(path, metricsUrls[0]), body === undefined ? { signal } : { ...post, signal })
  if (!response.ok) throw new OperatingError(`${path} answered ${response.status}: ${await response.text()}`)
  return (await response.json()) as Document
}

function slowDiskFlags({ slowSyncMs }: FlotillaShape): string[] {
  return slowSyncMs === undefined ? [] : ['--import', new URL(`./slow-disk.js?ms=${slowSyncMs}`, import.meta.url).href]
}

function sectionsOf({ engine, machines, gateway, splitsByLoad = true }: FlotillaShape) {
  return {
    placement: splitsByLoad ? undefined : { split: { opsPerSecond: UNREACHABLE_OPS_PER_SECOND } },
    storage: engine === undefined ? undefined : { engine },
    machines,
    gateway,
  }
}

/**
 * Starts one nats-server, or a full mesh of several, on loopback. Brokers do not advertise each other, so each client
 * stays on the one that it was given.
 */
async function startBrokers(
  children: ChildProcesses,
  program: string,
  ports: { readonly clients: readonly number[]; readonly routes: readonly number[] },
  directory: string,
): Promise<Child[]> {
  const routes = ports.routes.map((port) => `nats://127.0.0.1:${port}`)
  const brokers: Child[] = []
  for (const [i, port] of ports.clients.entries()) {
    const args = ['-a', '127.0.0.1', '-p', String(port)]
    if (routes.length > 1)
      args.push('--cluster_name', 'bench', '--cluster', `${routes[i]}`, '--routes', routes.join(','), '--no_advertise')
    brokers.push(children.start('nats-server', program, args, directory))
    await waitUntilReady(brokers, () => isListening(port))
  }
  return brokers
}

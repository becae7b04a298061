/** Runs Flotilla stores and their brokers on loopback, with a minimal configuration. */
import { execFile } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { assert, present } from '../../src/base/index.ts'
import {
  FlotillaLeaders,
  flotillaDialect,
  flotillaTransactions,
  HttpTarget,
  HttpTransactionTarget,
} from '../http/index.ts'
import { FlotillaClientTarget, flotillaBatchWriter } from '../targets/index.ts'
import { startBrokers } from './brokers.ts'
import { type Child, type ChildProcesses, pausing } from './child-processes.ts'
import { packageRoot } from './package-root.ts'
import { fetchText, findProgram, freePorts, waitUntilReady } from './readiness.ts'
import type { RunningSystem, System, SystemName } from './system.ts'

const REPLICAS = 3
const UNREACHABLE_OPS_PER_SECOND = 1_000_000
/** The time allowed for bootstrap on two cores. */
const READY_MS_PER_STORE = 10_000
const READY_MS_PER_SHARD = 20
/** One client serves all lanes, as in an application; it batches what they send in one turn. */
const CLIENTS = 1

export interface FlotillaShape {
  readonly name?: SystemName
  /** Defaults to 3. */
  readonly stores?: number
  /** Defaults to 1. Stores are assigned round-robin, and native clients use the first. */
  readonly brokers?: number
  /** Defaults to true. */
  readonly splitsByLoad?: boolean
  /** The bootstrap shard count. */
  readonly shards?: number
  /** The delay added to each log sync of the last store. */
  readonly slowSyncMs?: number
  /** Paths of modules that export state machines. */
  readonly machines?: readonly string[]
}

export interface RunningFlotilla extends RunningSystem {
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
  readonly #storeIds: readonly string[]
  readonly #children: ChildProcesses
  readonly #broker = findProgram('nats-server', 'NATS_SERVER_BIN')
  /** FLOTILLA_BIN measures another build than this package's own. */
  readonly #tool = process.env.FLOTILLA_BIN || join(packageRoot(), 'dist', 'tools', 'flotilla.js')

  constructor(children: ChildProcesses, shape: FlotillaShape = {}) {
    this.#children = children
    this.#shape = shape
    this.#storeIds = Array.from({ length: shape.stores ?? REPLICAS }, (_, i) => `s${i + 1}`)
    this.name = shape.name ?? 'flotilla'
  }

  missing(): string | undefined {
    if (!existsSync(this.#tool)) return 'Flotilla is not built: npm run build (or set FLOTILLA_BIN)'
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
    const brokerCount = this.#shape.brokers ?? 1
    const gatewayPorts = await freePorts(2 * brokerCount + this.#storeIds.length)
    const ports = { clients: gatewayPorts.splice(0, brokerCount), routes: gatewayPorts.splice(0, brokerCount) }
    const brokers = await startBrokers(this.#children, this.#broker, ports, directory)
    const brokerUrlOf = (i: number): string => `nats://127.0.0.1:${ports.clients[i % brokerCount]}`
    const brokerUrl = brokerUrlOf(0)
    const startStore = (i: number): Promise<Child> => {
      const store = present(this.#storeIds[i], 'a store of the cluster')
      const file = join(directory, `${store}.yaml`)
      const settings = {
        store,
        directory: join(directory, store),
        brokerUrl: brokerUrlOf(i),
        gatewayPort: gatewayPorts[i] as number,
      }
      writeFileSync(file, configuration(settings, this.#storeIds, this.#shape))
      const words = [...this.#nodeFlags(store), this.#tool, 'start', '-c', file]
      return this.#children.start(`store ${store}`, process.execPath, words, directory)
    }
    const stores: Child[] = []
    for (const i of this.#storeIds.keys()) stores.push(await startStore(i))
    const isReady = async (): Promise<boolean> => {
      const answers = await Promise.all(gatewayPorts.map((port) => fetchText(`http://127.0.0.1:${port}/readyz`)))
      return answers.every((answer) => answer?.status === 200)
    }
    const readyMs = READY_MS_PER_STORE * stores.length + READY_MS_PER_SHARD * (this.#shape.shards ?? 0)
    await waitUntilReady([...brokers, ...stores], isReady, readyMs)
    const endpoints = gatewayPorts.map((port) => ({ host: '127.0.0.1', port }))
    return {
      storeIds: this.#storeIds,
      stores,
      brokers,
      restart: async (i) => {
        stores[i] = await startStore(i)
        await waitUntilReady([...brokers, ...stores], isReady, readyMs)
      },
      pause: () => pausing([...brokers, ...stores]).pause(),
      resume: () => pausing([...brokers, ...stores]).resume(),
      get pids() {
        return [...brokers, ...stores].map((child) => child.pid)
      },
      metricsUrls: gatewayPorts.map((port) => `http://127.0.0.1:${port}/metrics`),
      target: (access) => {
        if (access === 'native') return new FlotillaClientTarget({ url: brokerUrl, clients: CLIENTS })
        if (access === 'client') {
          const url = gatewayPorts.map((port) => `http://127.0.0.1:${port}`).join(',')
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

  #nodeFlags(store: string): string[] {
    const { slowSyncMs } = this.#shape
    if (slowSyncMs === undefined || store !== this.#storeIds.at(-1)) return []
    return ['--import', new URL(`./slow-disk.js?ms=${slowSyncMs}`, import.meta.url).href]
  }
}

interface StoreSettings {
  readonly store: string
  readonly directory: string
  readonly brokerUrl: string
  readonly gatewayPort: number
}

/** JSON is YAML. Only what a cluster needs is set; everything else is the default that is being measured. */
function configuration(
  { store, directory, brokerUrl, gatewayPort }: StoreSettings,
  stores: readonly string[],
  { shards, machines, splitsByLoad = true }: FlotillaShape,
): string {
  const settings = {
    cluster: { id: 'bench', bootstrap: { stores, replicas: REPLICAS, shards } },
    placement: splitsByLoad ? undefined : { split: { opsPerSecond: UNREACHABLE_OPS_PER_SECOND } },
    machines,
    store: { id: store, dir: directory },
    transport: { servers: [brokerUrl], embedded: false },
    gateway: { listen: `127.0.0.1:${gatewayPort}` },
  }
  return `${JSON.stringify(settings, undefined, 2)}\n`
}

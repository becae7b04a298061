/** Runs three Flotilla stores and a nats-server on loopback, with a minimal configuration. */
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
import { FlotillaNativeTarget } from '../targets/index.ts'
import { type Child, type ChildProcesses, pausing } from './child-processes.ts'
import { packageRoot } from './package-root.ts'
import { fetchText, findProgram, freePorts, isListening, waitUntilReady } from './readiness.ts'
import type { RunningSystem, System, SystemName } from './system.ts'

const STORES = ['s1', 's2', 's3']
/** The time allowed for bootstrap on two cores. */
const READY_MS = 30_000
const READY_MS_PER_SHARD = 20
/** One client serves all lanes, as in an application; it batches what they send in one turn. */
const NATIVE_CLIENTS = 1

export interface FlotillaShape {
  readonly name?: SystemName
  /** The bootstrap shard count. */
  readonly shards?: number
  /** The delay added to each log sync of the last store. */
  readonly slowSyncMs?: number
}

export interface RunningFlotilla extends RunningSystem {
  /** In the order of `stores` and `metricsUrls`. */
  readonly storeIds: readonly string[]
  readonly stores: readonly Child[]
  /** Restarts an exited store and waits until the cluster is ready. */
  restart(index: number): Promise<void>
}

export class FlotillaSystem implements System {
  readonly name: SystemName
  readonly #shape: FlotillaShape
  readonly #children: ChildProcesses
  readonly #broker = findProgram('nats-server', 'NATS_SERVER_BIN')
  /** FLOTILLA_BIN measures another build than this package's own. */
  readonly #tool = process.env.FLOTILLA_BIN || join(packageRoot(), 'dist', 'tools', 'flotilla.js')

  constructor(children: ChildProcesses, shape: FlotillaShape = {}) {
    this.#children = children
    this.#shape = shape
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
    const [brokerPort, ...gatewayPorts] = await freePorts(1 + STORES.length)
    assert(brokerPort !== undefined && this.#broker !== undefined, 'no broker to start')
    const broker = await this.#children.start(
      'nats-server',
      this.#broker,
      ['-a', '127.0.0.1', '-p', String(brokerPort)],
      directory,
    )
    await waitUntilReady([broker], () => isListening(brokerPort))
    const brokerUrl = `nats://127.0.0.1:${brokerPort}`
    const startStore = (i: number): Promise<Child> => {
      const store = present(STORES[i], 'a store of the cluster')
      const file = join(directory, `${store}.yaml`)
      const settings = { store, directory: join(directory, store), brokerUrl, gatewayPort: gatewayPorts[i] as number }
      writeFileSync(file, configuration({ ...settings, shards: this.#shape.shards }))
      const words = [...this.#nodeFlags(store), this.#tool, 'start', '-c', file]
      return this.#children.start(`store ${store}`, process.execPath, words, directory)
    }
    const stores: Child[] = []
    for (const i of STORES.keys()) stores.push(await startStore(i))
    const isReady = async (): Promise<boolean> => {
      const answers = await Promise.all(gatewayPorts.map((port) => fetchText(`http://127.0.0.1:${port}/readyz`)))
      return answers.every((answer) => answer?.status === 200)
    }
    const readyMs = READY_MS + READY_MS_PER_SHARD * (this.#shape.shards ?? 0)
    await waitUntilReady([broker, ...stores], isReady, readyMs)
    const endpoints = gatewayPorts.map((port) => ({ host: '127.0.0.1', port }))
    return {
      storeIds: STORES,
      stores,
      restart: async (i) => {
        stores[i] = await startStore(i)
        await waitUntilReady([broker, ...stores], isReady, readyMs)
      },
      pause: () => pausing([broker, ...stores]).pause(),
      resume: () => pausing([broker, ...stores]).resume(),
      get pids() {
        return [broker, ...stores].map((child) => child.pid)
      },
      metricsUrls: gatewayPorts.map((port) => `http://127.0.0.1:${port}/metrics`),
      target: (access) => {
        if (access === 'native') return new FlotillaNativeTarget({ url: brokerUrl, clients: NATIVE_CLIENTS })
        const leaders = access === 'http-leaders' ? new FlotillaLeaders(endpoints) : undefined
        return new HttpTarget(flotillaDialect(), endpoints, leaders)
      },
      transactionTarget: () => new HttpTransactionTarget(flotillaTransactions, endpoints),
      stop: async () => {
        // Stop the stores first, because graceful shutdown needs the broker.
        await Promise.all(stores.map((store) => store.stop()))
        await broker.stop()
      },
    }
  }

  #nodeFlags(store: string): string[] {
    const { slowSyncMs } = this.#shape
    if (slowSyncMs === undefined || store !== STORES.at(-1)) return []
    return ['--import', new URL(`./slow-disk.js?ms=${slowSyncMs}`, import.meta.url).href]
  }
}

interface StoreSettings {
  readonly store: string
  readonly directory: string
  readonly brokerUrl: string
  readonly gatewayPort: number
  readonly shards: number | undefined
}

/** JSON is YAML. Only what a cluster needs is set; everything else is the default that is being measured. */
function configuration({ store, directory, brokerUrl, gatewayPort, shards }: StoreSettings): string {
  const settings = {
    cluster: { id: 'bench', bootstrap: { stores: STORES, replicas: STORES.length, shards } },
    store: { id: store, dir: directory },
    transport: { servers: [brokerUrl], embedded: false },
    gateway: { listen: `127.0.0.1:${gatewayPort}` },
  }
  return `${JSON.stringify(settings, undefined, 2)}\n`
}

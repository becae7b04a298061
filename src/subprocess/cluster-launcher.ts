/** Configures, starts and restarts the store processes of a local cluster. The caller runs the brokers. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { freePort } from './ports.ts'
import { waitUntilServing } from './readiness.ts'
import type { ServerProcess } from './server-process.ts'

const REPLICAS = 3

/** The top-level sections of a configuration file. */
export type Sections = Readonly<Record<string, unknown>>

export interface LauncherOptions<Process> {
  readonly clusterId: string
  /** Holds the configuration files and, by default, the data directories. */
  readonly root: string
  /** The number of bootstrap stores, which are named `s1`, `s2` and so on. */
  readonly stores: number
  readonly shards?: number | undefined
  readonly directoryOf?: ((id: string) => string | undefined) | undefined
  readonly brokerUrlOf: (id: string) => string
  /** Replaces the generated sections, except for `store.id` and `store.dir`. Called at each start. */
  readonly sectionsOf: (id: string) => Sections
  /** Runs a store. The caller is responsible for ending the process. */
  readonly spawn: (id: string, configFile: string) => Process
}

export class ClusterLauncher<Process extends ServerProcess> {
  /** The bootstrap stores. A store with another id joins the cluster. */
  readonly ids: readonly string[]
  readonly #options: LauncherOptions<Process>
  readonly #endpoints = new Map<string, { readonly host: string; readonly port: number }>()
  readonly #processes = new Map<string, Process>()

  constructor(options: LauncherOptions<Process>) {
    this.#options = options
    this.ids = Array.from({ length: options.stores }, (_, index) => `s${index + 1}`)
  }

  /** Reserves a store's gateway address, which it keeps across restarts. Must precede its first start. */
  async reserve(id: string, host = '127.0.0.1'): Promise<void> {
    this.#endpoints.set(id, { host, port: await freePort() })
  }

  /** Starts a store and does not wait for it. */
  start(id: string): Process {
    assert(!this.isRunning(id), `${id} is already running`)
    const child = this.#options.spawn(id, this.writeConfig(id))
    this.#processes.set(id, child)
    return child
  }

  /** Rejects as soon as one of the stores or `brokers` exits. */
  waitReady(ids: readonly string[], timeoutMs: number, brokers: readonly ServerProcess[] = []): Promise<void> {
    const servers = [...brokers, ...ids.map((id) => this.process(id))]
    const addresses = ids.map((id) => this.address(id))
    return waitUntilServing(servers, addresses, timeoutMs)
  }

  isRunning(id: string): boolean {
    return this.#processes.get(id)?.isRunning === true
  }

  /** The store's latest process. */
  process(id: string): Process {
    return this.#processes.get(id) ?? assert.fail(`${id} was never started`)
  }

  endpoint(id: string): { readonly host: string; readonly port: number } {
    return this.#endpoints.get(id) ?? assert.fail(`there is no store ${id}`)
  }

  address(id: string): string {
    const { host, port } = this.endpoint(id)
    return `${host}:${port}`
  }

  directory(id: string): string {
    return this.#options.directoryOf?.(id) ?? path.join(this.#options.root, id)
  }

  /** Sets only what a cluster needs, so that benchmarks measure the defaults. */
  sections(id: string): Sections {
    const { clusterId, shards, brokerUrlOf, sectionsOf } = this.#options
    const overrides = sectionsOf(id)
    return {
      cluster: {
        id: clusterId,
        bootstrap: { stores: this.ids, replicas: Math.min(REPLICAS, this.ids.length), shards },
      },
      transport: { servers: [brokerUrlOf(id)], embedded: false },
      ...overrides,
      gateway: { listen: this.address(id), ...(overrides.gateway as object | undefined) },
      store: { ...(overrides.store as object | undefined), id, dir: this.directory(id) },
    }
  }

  /** Returns the path of the file. */
  writeConfig(name: string, sections = this.sections(name)): string {
    mkdirSync(this.#options.root, { recursive: true, mode: 0o700 })
    const file = path.resolve(this.#options.root, `${name}.yaml`)
    // JSON is YAML.
    writeFileSync(file, JSON.stringify(sections), { mode: 0o600 })
    return file
  }
}

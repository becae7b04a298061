/**
 * A store across restarts, with one disk and successive processes. It runs the production composition root on simulated
 * ports.
 */

import { type EventRecord, type EventSink, silentLogger } from '../../base/index.ts'
import { composeNode, type Node } from '../../node/index.ts'
import { PLACEMENT_DEFAULTS, type PlacementDefaults } from '../../placement/index.ts'
import { EAGER_RANGE_CACHE, type LogLimits, openSegmentLog } from '../../storage/index.ts'
import type { RaftSettings } from '../../store/index.ts'
import { CONNECTIONS, FrameTransport } from '../../transport/index.ts'
import { machinesOf } from '../workloads/ticket-machine.ts'
import type { SimulatedDisk } from './disk.ts'
import type { Network, SimulatedWire } from './network.ts'
import type { SimulatedProcess } from './simulated-process.ts'

export const CLUSTER_ID = 'sim'

/** Every third process has so little memory that its reads queue, and gets read one key at a time. */
const SCARCE_MEMORY_BYTES = 8 * 1024 * 1024
/** The record cache then holds a few records. */
const SCARCE_CACHE_BYTES = 1200

export interface StoreSettings {
  readonly bootstrap: { readonly stores: readonly string[]; readonly replicas: number; readonly shards: number }
  readonly join?: boolean
  readonly placement?: Partial<PlacementDefaults>
  readonly raft: RaftSettings
  readonly logLimits: LogLimits
  readonly segmentBytes: number
  readonly overlayBytes: number
  /** See `SimulatedDisk`. */
  readonly capacityBytes?: number
  /** Set if replicas are compared continuously. */
  readonly consistencyIntervalMs?: number | undefined
  readonly watchHistoryBytes?: number
}

export interface StoreHooks {
  newProcess(name: string): SimulatedProcess
  onEvent(store: SimulatedStore, event: EventRecord): void
  onUp(store: SimulatedStore): void
  /** The newest format that a process started now reads. Defaults to that of this release. */
  formatRead?(): number
  /** Called once the process has claimed its id. */
  onIdClaimed?(): void
  /** Called if the process fails to start or exits by itself. */
  onExit(store: SimulatedStore, reason: unknown): void
}

export class SimulatedStore {
  readonly id: string
  readonly disk: SimulatedDisk
  readonly #network: Network
  readonly #settings: StoreSettings
  readonly #hooks: StoreHooks
  #process: SimulatedProcess | undefined
  #node: Node | undefined
  #wires: SimulatedWire[] = []
  #isStopping = false
  /** Processes started so far. */
  startCount = 0
  /** Its data is permanently lost, and it will not restart. */
  isLost = false

  constructor(id: string, disk: SimulatedDisk, network: Network, settings: StoreSettings, hooks: StoreHooks) {
    this.id = id
    this.disk = disk
    this.#network = network
    this.#settings = settings
    this.#hooks = hooks
  }

  get process(): SimulatedProcess | undefined {
    return this.#process
  }

  /** The running store; undefined while it starts and while there is none. */
  get node(): Node | undefined {
    return this.#node
  }

  get isStopping(): boolean {
    return this.#isStopping
  }

  start(): void {
    if (this.#process !== undefined) return
    const process = this.#hooks.newProcess(this.id)
    this.#process = process
    this.#isStopping = false
    this.startCount++
    // Start-up runs as an event of the process, so that it can crash during it.
    process.soon(() => this.#open(process))
  }

  /** Shuts down gracefully, as on SIGTERM. */
  async stop(): Promise<void> {
    const node = this.#node
    const process = this.#process
    if (node === undefined || process === undefined || this.#isStopping) return
    this.#isStopping = true
    await node.store.drainLeaders()
    await node.close()
    if (this.#process === process) this.#destroy('kill')
  }

  /** Kills the process. With `power`, unsynced data may be lost too. */
  crash(how: 'kill' | 'power'): void {
    if (this.#process !== undefined) this.#destroy(how)
  }

  #open(process: SimulatedProcess): void {
    const { id, disk } = this
    const files = disk.attach(process)
    const { bootstrap, raft, segmentBytes, overlayBytes, consistencyIntervalMs, watchHistoryBytes } = this.#settings
    const { clock, random } = process
    const events: EventSink = {
      emit: (event) => {
        if (process.isAlive) this.#hooks.onEvent(this, event)
      },
      wants: () => false,
    }
    composeNode(
      {
        id,
        address: `${id}:7000`,
        labels: {},
        machines: machinesOf(process.number),
        overlayBytes,
        runKeysMin: 1,
        ...(process.number % 2 === 0 && { cacheBytes: SCARCE_CACHE_BYTES, rangeCacheLimits: EAGER_RANGE_CACHE }),
        ...(watchHistoryBytes !== undefined && { watchHistoryBytes }),
        placement: {
          ...PLACEMENT_DEFAULTS,
          ...this.#settings.placement,
          ...(consistencyIntervalMs !== undefined && { consistencyIntervalMs }),
        },
        ...(process.number % 3 === 0 && { memoryBytes: SCARCE_MEMORY_BYTES }),
        formatRead: this.#hooks.formatRead?.(),
        bootstrap,
        join: this.#settings.join,
        raft,
        clock,
        random,
        logger: silentLogger,
        events,
        openTransport: async (incarnation, instance) => {
          this.#hooks.onIdClaimed?.()
          const wires = this.#connect(process, id, CONNECTIONS.store)
          return new FrameTransport(
            { clusterId: CLUSTER_ID, address: id, incarnation, clock, random, ...instance },
            wires,
            this.#network.brokerPort('store', wires),
          )
        },
        shared: {
          cluster: CLUSTER_ID,
          processInfo: { host: id, directory: `the disk of ${id}`, pid: process.number, sinceMs: clock.wallMs() },
          openProbeTransport: async () => {
            const address = `asks-${process.number}`
            const wires = this.#connect(process, address, CONNECTIONS.client)
            return new FrameTransport(
              { clusterId: CLUSTER_ID, address, incarnation: '', clock, random },
              wires,
              this.#network.brokerPort('client', wires),
            )
          },
        },
      },
      {
        incarnation: disk.incarnation,
        openLog: () => openSegmentLog({ files, segmentBytes, random, logger: silentLogger }),
        logLimits: this.#settings.logLimits,
        engine: { kind: 'memory', disk: disk.data },
        ...(disk.space !== undefined && { space: async () => disk.space }),
        formatMark: disk.markOf(process),
        generations: disk.generationsOf(process),
        cluster: disk.clusterOf(process),
        release: async () => {},
      },
    ).then(
      (node) => {
        if (!process.isAlive) return
        this.#node = node
        node.failed.then((error) => this.#end(process, error))
        this.#hooks.onUp(this)
      },
      (error: unknown) => this.#end(process, error),
    )
  }

  /** By channel. */
  #connect(process: SimulatedProcess, address: string, connections: typeof CONNECTIONS.store): SimulatedWire[] {
    const wireOf: SimulatedWire[] = []
    for (const channels of connections) {
      const wire = this.#network.connect(process, address)
      this.#wires.push(wire)
      for (const channel of channels) wireOf[channel] = wire
    }
    return wireOf
  }

  #end(process: SimulatedProcess, reason: unknown): void {
    if (!process.isAlive) return
    this.#destroy('kill')
    this.#hooks.onExit(this, reason)
  }

  #destroy(how: 'kill' | 'power'): void {
    this.#process?.die()
    for (const wire of this.#wires) this.#network.detach(wire)
    this.#wires = []
    this.#node = undefined
    this.#process = undefined
    if (how === 'kill') this.disk.kill()
    else this.disk.losePower()
  }
}

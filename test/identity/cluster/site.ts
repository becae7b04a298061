/** Stores and clients of any number of clusters with one name, on one broker, in virtual time. */
import assert from 'node:assert/strict'
import { SeededRandom, silentEvents, silentLogger } from '../../../src/base/index.ts'
import { RouterClient } from '../../../src/client/index.ts'
import { composeNode, type Node } from '../../../src/node/index.ts'
import type { NodeOptions } from '../../../src/node/node-options.ts'
import type { NodeStorage } from '../../../src/node/node-storage.ts'
import { FollowingRouter } from '../../../src/router/index.ts'
import { MemoryDisk, MemoryFiles, MemoryFormatMark, openSegmentLog } from '../../../src/storage/index.ts'
import { RAFT_SETTINGS_DEFAULT } from '../../../src/store/index.ts'
import { systemClock as clock, newClientWorld, uniqueName } from '../../../src/system/adapters.ts'
import { VERSION } from '../../../src/system/index.ts'
import { CHANNELS } from '../../../src/transport/channels.ts'
import { FrameTransport, type TransportOptions } from '../../../src/transport/index.ts'
import type { Wire } from '../../../src/transport/wire.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { withVirtualTime } from '../../support/clocks/virtual-time.ts'
import { memoryRecord } from '../../support/memory-record.ts'
import { TEST_SEED } from '../../support/seed.ts'

export const THREE = ['s1', 's2', 's3']
export const WAIT_MS = 30_000

interface Connection {
  readonly address: string
  readonly side: number
  readonly subjects: Map<string, (bytes: Uint8Array) => void>
}

export type Started = Node & { readonly disk: NodeStorage; readonly db: RouterClient }

export class Site {
  /** The side of the broker to which new processes connect. */
  side = 0
  isPartitioned = false
  /** Whether new processes exchange beacons. */
  hasBeacons = true
  hasWildcardSubscriber = false
  /** The stores that respond to the pings of new processes. */
  pinged: readonly string[] = []
  options: Partial<NodeOptions> = {}
  /** The addresses that are cut off from all others. */
  unreachable: readonly string[] = []
  drops: (subject: string) => boolean = () => false
  readonly #failures: Error[] = []
  readonly #random = new SeededRandom(TEST_SEED)
  readonly #connections = new Set<Connection>()

  /** No running store may fail. */
  static run(test: (site: Site) => Promise<void>): Promise<void> {
    return withVirtualTime(TEST_SEED, async () => {
      const site = new Site()
      await test(site)
      assert.deepEqual(site.#failures, [])
    })
  }

  /** Returns the failures of running stores since the last call, which then do not fail the test. */
  takeFailureCodes(): unknown[] {
    return this.#failures.splice(0).map((error) => ('code' in error ? error.code : error))
  }

  async start(id: string, stores: readonly string[] | 'join', disk = this.newDisk()): Promise<Started> {
    const join = stores === 'join'
    const node = await composeNode(
      {
        id,
        address: '',
        labels: {},
        overlayBytes: 1 << 20,
        join,
        bootstrap: { stores: join ? [id] : stores, replicas: join ? 1 : stores.length, shards: 1 },
        raft: RAFT_SETTINGS_DEFAULT,
        clock,
        random: this.#random,
        logger: silentLogger,
        events: silentEvents,
        openTransport: async (incarnation, instance) => this.connect(id, { incarnation, ...instance }),
        shared: {
          cluster: 'shop',
          processInfo: { host: id, directory: `/data/${id}`, pid: 1, sinceMs: 0 },
          openProbeTransport: async () => this.connect(uniqueName()),
        },
        ...this.options,
      },
      disk,
    )
    void node.failed.then((error) => this.#failures.push(error))
    return { ...node, disk, db: new RouterClient(node.router, async () => {}) }
  }

  /** Starts new stores, and waits until they are ready. */
  async startAll<const Ids extends readonly string[]>(ids: Ids, stores: readonly string[] | 'join' = ids) {
    const nodes = await Promise.all(ids.map((id) => this.start(id, stores)))
    await ready(...nodes)
    return nodes as { [Index in keyof Ids]: Started }
  }

  async client(): Promise<RouterClient> {
    const transport = this.connect(uniqueName())
    const close = (): Promise<void> => transport.close()
    const options = { clock, random: this.#random, transport, anyStore: () => 's1', close }
    const following = new FollowingRouter({ ...options, release: VERSION })
    await following.follower.started
    return new RouterClient(following, close, undefined, newClientWorld())
  }

  newDisk(): NodeStorage {
    const random = this.#random
    const files = new MemoryFiles({ random, clock })
    return {
      incarnation: uniqueName(),
      openLog: () => openSegmentLog({ files, segmentBytes: 1 << 20, random, logger: silentLogger }),
      engine: { kind: 'memory', disk: new MemoryDisk() },
      formatMark: new MemoryFormatMark(),
      generations: memoryRecord(),
      cluster: memoryRecord(),
      revocation: memoryRecord(),
      release: async () => {},
    }
  }

  connect(address: string, options: Partial<TransportOptions> = {}): FrameTransport {
    const own: Connection = { address, side: this.side, subjects: new Map() }
    this.#connections.add(own)
    const reaches = (other: string): boolean => this.unreachable.includes(other) === this.unreachable.includes(address)
    const listeners = (subject: string) =>
      [...this.#connections]
        .filter(({ side }) => !this.isPartitioned || side === own.side)
        .filter((other) => reaches(other.address))
        .flatMap(({ subjects }) => subjects.get(subject) ?? [])
    const { hasBeacons } = this
    const isKnown = (subject: string): boolean => hasBeacons || !subject.includes('@')
    const wire: Wire = {
      isOpen: true,
      payloadBytesMax: 1 << 20,
      publish: (subject, bytes) => {
        if (isKnown(subject) && !this.drops(subject))
          for (const deliver of listeners(subject)) setImmediate(deliver, Buffer.from(bytes))
        return true
      },
      reaches: async (subject) => this.hasWildcardSubscriber || listeners(subject).length > 0,
      subscribe: (subject, deliver) => void (isKnown(subject) && own.subjects.set(subject, deliver)),
      watch: () => {},
      close: async () => void this.#connections.delete(own),
    }
    const transport = new FrameTransport(
      { clusterId: 'shop', address, incarnation: '', clock, random: this.#random, ...options },
      CHANNELS.map(() => wire),
    )
    const { pinged } = this
    const peers = () => pinged.map((store) => ({ store, reachable: reaches(store), rttMs: 0 }))
    const selector = { suspect: () => {}, close: () => {}, rttMs: () => 0, report: () => ({ peers: peers() }) }
    return pinged.length === 0 ? transport : Object.assign(transport, { selector })
  }
}

export async function ready(...nodes: readonly Node[]): Promise<void> {
  await poll('ready stores', WAIT_MS, () => nodes.every((node) => node.notReady().length === 0))
}

export async function stop(...nodes: readonly Node[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.close()))
}

export function conditionOf({ store }: Node, code: string): string | undefined {
  return store.conditions.list().find((condition) => condition.code === code)?.detail
}

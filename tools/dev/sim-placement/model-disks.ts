/**
 * The disks of a model cluster. As on a real store, an arriving replica needs twice its size until it is installed, a
 * removed one occupies the disk until it is compacted, and the planners see a measurement only two rounds later.
 */
import { healthyStore, type ShardId, type StoreId, type StoreStatistics } from '../../../shard-map/index.ts'
import type { ModelCluster } from './model.ts'

/** Stores that are given the same object share a file system. */
export interface Disk {
  readonly capacityBytes: number
  readonly reserveBytes: number
  /** Space used by logs and other programs. */
  otherBytes: number
}

export const RECLAIM_ROUNDS = 40
const REPORT_ROUNDS = 2

interface Volume {
  readonly disk: Disk
  replicas: ReadonlyMap<ShardId, number>
  garbage: { readonly bytes: number; readonly untilRound: number }[]
  bytes: number
  /** Measurements of the free space that the planners have yet to see, oldest first. */
  readonly reports: number[]
}

export class ModelDisks {
  readonly #cluster: ModelCluster
  readonly #amplification: number
  readonly #volumes = new Map<StoreId, Volume>()

  /** `amplification` is the disk space per byte of a shard. It is below 1 for data that compresses. */
  constructor(cluster: ModelCluster, amplification = 1) {
    this.#cluster = cluster
    this.#amplification = amplification
    cluster.onRound(() => this.measure())
  }

  addStore(id: StoreId, disk: Disk, statistics: Partial<StoreStatistics> = {}): void {
    const { capacityBytes, reserveBytes } = disk
    this.#volumes.set(id, { disk, replicas: new Map(), garbage: [], bytes: 0, reports: [] })
    const space = { capacityBytes, reserveBytes, availableBytes: this.#availableBytes(disk) }
    this.#cluster.setStore({ ...healthyStore({ id, labels: {}, state: 'up' }), ...space, ...statistics })
  }

  measure(): void {
    const { index, round, shards } = this.#cluster
    for (const { id, led, followed, receivingBytes } of index.stores()) {
      const volume = this.#volumes.get(id) as Volume
      const replicas = new Map([...led, ...followed].map(({ shard, statistics }) => [shard.id, statistics.bytes]))
      volume.garbage = volume.garbage.filter(({ untilRound }) => untilRound > round)
      for (const [shard, bytes] of volume.replicas)
        if (!replicas.has(shard) && shards.has(shard))
          volume.garbage.push({ bytes, untilRound: round + RECLAIM_ROUNDS })
      volume.replicas = replicas
      const sizes = [...replicas.values(), ...volume.garbage.map(({ bytes }) => bytes)]
      volume.bytes = receivingBytes + this.#amplification * sizes.reduce((a, b) => a + b, receivingBytes)
    }
    for (const { id, statistics } of index.stores()) {
      const { disk, reports } = this.#volumes.get(id) as Volume
      reports.push(this.#availableBytes(disk))
      if (reports.length > REPORT_ROUNDS + 1) reports.shift()
      this.#cluster.setStore({ ...statistics, availableBytes: reports[0] as number })
    }
  }

  #availableBytes(disk: Disk): number {
    let bytes = disk.capacityBytes - disk.otherBytes
    for (const volume of this.#volumes.values()) if (volume.disk === disk) bytes -= volume.bytes
    return Math.max(0, bytes)
  }
}

/** Samples the keys of an import by volume, to choose split keys for input in any order. */
import type { Key } from '../../../shard-map/index.ts'
import { shortestSeparator } from '../../../src/base/index.ts'
import { type Put, writeBytes } from '../batches.ts'

const SAMPLES_PER_SHARD = 64
/** The revision, checksum and index data that a store adds to each record. */
const RECORD_OVERHEAD_BYTES = 24

export class KeySample {
  readonly #intervalBytes: number
  readonly #keys: Key[] = []
  #bytes = 0

  constructor(shardBytes: number) {
    this.#intervalBytes = shardBytes / SAMPLES_PER_SHARD
  }

  add(put: Put): void {
    this.#bytes += writeBytes(put) + RECORD_OVERHEAD_BYTES
    for (; this.#bytes >= this.#intervalBytes; this.#bytes -= this.#intervalBytes) this.#keys.push(put.key)
  }

  /** Returns distinct keys in ascending order, which divide the input into equal shards. */
  cuts(): Key[] {
    const keys = [...new Set(this.#keys)].sort()
    const shards = Math.ceil(keys.length / SAMPLES_PER_SHARD)
    return Array.from({ length: shards - 1 }, (_, i) => {
      const index = Math.floor(((i + 1) * keys.length) / shards)
      return shortestSeparator(keys[index - 1] as Key, keys[index] as Key)
    })
  }
}

/**
 * Fetches the inputs of a command that reads ranges, or more keys than fit in one read. The shard's data cannot change
 * meanwhile. Only one such command per store may hold many bytes; another one discards what it has read and waits.
 */
import { isMetadataRow, LIMITS } from '../../base/index.ts'
import { type FoundKey, limitedBytesOf, type NeededRange, type Needs, RECORD_HEAD_BYTES } from '../../machine/index.ts'
import type { DataKey, DataReader } from '../../storage/index.ts'
import type { ApplyReads } from './apply-reads.ts'
import type { FetchedValues } from './fetcher.ts'

const SHARED_BYTES_MAX = 256 * 1024

export interface CommandInputs {
  readonly fetched: Map<DataKey, Uint8Array | undefined>
  /** The lengths of the records of which only the header was kept. */
  readonly truncated: Map<DataKey, number>
  readonly found: FoundKey[][]
}

interface Job {
  readonly needs: Needs
  readonly isObsolete: () => boolean
  readonly apply: (inputs: CommandInputs) => void
  readonly failed: (reason?: string) => void
}

export class CommandInputFetcher {
  readonly #data: DataReader
  readonly #reads: ApplyReads
  /** The job that may hold many bytes, followed by those that wait for it. */
  readonly #exclusive: { readonly job: Job; readonly resume?: () => void }[] = []

  constructor(data: DataReader, reads: ApplyReads) {
    this.#data = data
    this.#reads = reads
  }

  async run(job: Job): Promise<void> {
    try {
      if ((await this.#attempt(job)) === 'done') return
      if (!this.#tryExclusive(job)) await new Promise<void>((resume) => this.#exclusive.push({ job, resume }))
      if (!job.isObsolete()) await this.#attempt(job)
    } finally {
      if (this.#exclusive[0]?.job === job) {
        this.#exclusive.shift()
        this.#exclusive[0]?.resume?.()
      }
    }
  }

  #tryExclusive(job: Job): boolean {
    if (this.#exclusive.length === 0) this.#exclusive.push({ job })
    return this.#exclusive[0]?.job === job
  }

  async #attempt(job: Job): Promise<'done' | 'wait'> {
    const { ranges, wantsPrevious } = job.needs
    const inputs: CommandInputs = { fetched: new Map(), truncated: new Map(), found: [] }
    const [first] = ranges
    if (first?.isWritten === true && wantsPrevious === true) {
      if (!this.#tryExclusive(job)) return 'wait'
      const { items } = await this.#scan(first, { bytesMax: LIMITS.answerValuesBytesMax })
      for (const { key, value } of items) inputs.fetched.set(key, value)
    }
    // Sequential, so that only one read-ahead buffer is in memory.
    for (const range of ranges) {
      const { items } = await this.#scan(range, { bytesMax: Number.MAX_SAFE_INTEGER, headBytes: RECORD_HEAD_BYTES })
      inputs.found.push(items.map(({ key, value, valueBytes }) => ({ key, head: value, recordBytes: valueBytes })))
    }
    const interruption = await this.#fetchKeys(job, inputs)
    if (interruption === undefined && !job.isObsolete()) job.apply(inputs)
    return interruption ?? 'done'
  }

  async #fetchKeys(job: Job, { fetched, truncated }: CommandInputs): Promise<'done' | 'wait' | undefined> {
    const { keys, heads, wantsPrevious = false, isLimited = false } = job.needs
    const required = new Set(keys)
    let all = [...new Set([...required, ...heads])]
    let heldBytes = 0
    let limitedBytes = 0
    const keep = (key: DataKey, record: Uint8Array | undefined): void => {
      const isWhole = required.has(key) || (wantsPrevious && heldBytes <= LIMITS.commandReadBytesMax)
      if (isWhole || record === undefined) {
        fetched.set(key, record)
        heldBytes += record?.length ?? 0
        if (required.has(key)) limitedBytes += limitedBytesOf(key, record)
        return
      }
      // Copy the header, because a subarray would retain the whole value.
      fetched.set(key, new Uint8Array(record.subarray(0, RECORD_HEAD_BYTES)))
      truncated.set(key, record.length)
    }
    for (let from = 0; from < all.length;) {
      if (heldBytes > SHARED_BYTES_MAX && !this.#tryExclusive(job)) return 'wait'
      const slice = all.slice(from, from + this.#reads.windowKeys)
      if (!(await this.#read(job, slice, keep))) return 'done'
      from += slice.length
      if (isLimited && limitedBytes > LIMITS.commandReadBytesMax)
        all = all.filter((key, i) => i < from || isMetadataRow(key))
    }
    return undefined
  }

  /** Resolves with false if the job has failed. */
  #read(
    job: Job,
    keys: readonly DataKey[],
    keep: (key: DataKey, record: Uint8Array | undefined) => void,
  ): Promise<boolean> {
    return new Promise((resolve) => {
      const run = (values: FetchedValues, offset: number): void => {
        for (const [i, key] of keys.entries()) keep(key, values[offset + i])
        resolve(true)
      }
      const failed = (reason?: string): void => {
        job.failed(reason)
        resolve(false)
      }
      this.#reads.add({ keys, isObsolete: job.isObsolete, run, failed })
      this.#reads.schedule()
    })
  }

  #scan(
    { start, end, itemsMax }: NeededRange,
    limits: { readonly bytesMax: number; readonly headBytes?: number },
  ): ReturnType<DataReader['scan']> {
    return this.#data.scan({ start, end, reverse: false, itemsMax, keysOnly: false, ...limits })
  }
}

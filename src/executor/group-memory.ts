/**
 * Charges the reads, writes and results of an instance's groups to the executor's pool. A running command cannot wait
 * for memory, because it already holds some and its writes are synchronous. If its group runs short, the command is
 * rolled back, and the next group waits for a larger reservation before it starts.
 */
import { LIMITS, type MemoryPool, Reservation } from '../base/index.ts'
import type { Client, EntryOf } from '../client/index.ts'
import { errorValue, FlotillaError } from '../protocol/index.ts'
import type { GroupReads } from './machine-host.ts'

const OUTPUT_BYTES_MIN = 16 * 1024
/** Covers the largest transaction and the largest results. */
const OUTPUT_BYTES_MAX = 2 * LIMITS.batchBytesMax
const PAGE_BYTES_MAX = 4 * 1024 * 1024
const READ_OVERHEAD_BYTES = 128

/** What a group is expected to need, judging by its predecessor. */
export interface MemoryEstimate {
  readonly readBytes: number
  readonly outputBytes: number
}

export class GroupMemory {
  readonly outputBytesMax: number
  /** Whether a read or write was refused. */
  isShort = false
  readonly #reservation: Reservation
  readonly #initialBytes: number
  #readBytes = 0
  #outputBytes = 0

  constructor(pool: MemoryPool, commandBytes: number, estimate: MemoryEstimate | undefined) {
    this.#reservation = new Reservation(pool)
    this.outputBytesMax = Math.min(OUTPUT_BYTES_MAX, OUTPUT_BYTES_MIN + commandBytes + (estimate?.outputBytes ?? 0))
    this.#initialBytes = this.outputBytesMax + (estimate?.readBytes ?? 0)
  }

  /** Grows geometrically after a shortage, so that a command runs only a few times. */
  get estimate(): MemoryEstimate {
    if (!this.isShort) return { readBytes: 0, outputBytes: this.#outputBytes }
    return {
      readBytes: Math.max(2 * this.#readBytes, this.#initialBytes - this.outputBytesMax),
      outputBytes: Math.max(4 * this.#outputBytes, this.outputBytesMax),
    }
  }

  /** Resolves to false if the memory is not available by the deadline. */
  reserve(deadlineMs: number): Promise<boolean> {
    return this.#reservation.pool.grow(this.#reservation, this.#initialBytes, deadlineMs)
  }

  /** Returns reads whose results are charged before they reach the machine's host. */
  reads(client: Client, timeoutMs: () => number): GroupReads {
    return {
      get: async (keys) => {
        const gets = keys.map((key) => ({ op: 'get', key }) as const)
        const results = (await client.batch(gets, { timeout: timeoutMs() })).map((result) => {
          if (!result.ok) throw result.error
          return result
        })
        this.#charge(keys.reduce((sum, key, i) => sum + readBytesOf(key, results[i]?.value), 0))
        return results
      },
      page: async (range) => {
        const entries: EntryOf[] = []
        let pageBytes = 0
        for await (const entry of client.scan({ ...range, timeout: timeoutMs() })) {
          const bytes = readBytesOf(entry.key, entry.value)
          this.#charge(bytes)
          entries.push(entry)
          pageBytes += bytes
          if (pageBytes >= PAGE_BYTES_MAX) return { entries, isLast: false }
        }
        return { entries, isLast: true }
      },
    }
  }

  /** Releases what the evaluation did not use. */
  evaluated(outputBytes: number): void {
    this.#outputBytes = outputBytes
    if (outputBytes > this.outputBytesMax) this.isShort = true
    this.#reservation.pool.shrinkTo(this.#reservation, this.#readBytes + outputBytes)
  }

  release(): void {
    this.#reservation.pool.close(this.#reservation)
  }

  #charge(bytes: number): void {
    const reservation = this.#reservation
    this.#readBytes += bytes
    if (reservation.pool.tryGrow(reservation, this.outputBytesMax + this.#readBytes - reservation.bytes)) return
    this.isShort = true
    throw outOfMemory()
  }
}

function readBytesOf(key: string | Uint8Array, value: Uint8Array | undefined): number {
  return READ_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
}

export function outOfMemory(): FlotillaError {
  return new FlotillaError(errorValue('OVERLOADED', 'the command has to wait for memory', { reason: 'memory' }))
}

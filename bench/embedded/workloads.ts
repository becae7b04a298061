/** Loads a database and measures its rates. Every read is compared with the last acknowledged write of its key. */
import { SeededRandom } from '../../src/base/index.ts'
import { generateDocuments } from '../load/documents.ts'
import { OperatingError } from '../operating-error.ts'
import type { Database, Row } from './databases.ts'

/** In the order of measurement. Reads come first, so that they do not compete with the compactions after the puts. */
export const WORKLOADS = {
  'get-1': { title: 'Gets per second, one caller', operation: 'get', callers: 1 },
  'get-64': { title: 'Gets per second, 64 callers', operation: 'get', callers: 64 },
  'scan-1': { title: 'Scans of 20 keys per second, one caller', operation: 'scan', callers: 1 },
  'put-1': { title: 'Synced puts per second, one caller', operation: 'put', callers: 1 },
  'put-64': { title: 'Synced puts per second, 64 callers', operation: 'put', callers: 64 },
} as const
export type WorkloadName = keyof typeof WORKLOADS

const SCAN_KEYS = 20
const BATCH_ROWS = 500
const DISTINCT_DOCUMENTS = 10_000
const KEYS_END = 'account0'
const SEED = 2

export class DataSet {
  readonly #db: Database
  readonly #documents = generateDocuments(DISTINCT_DOCUMENTS)
  /** For each key, the index of its current document. */
  readonly #stored: Uint16Array
  readonly #overwritten = new Set<number>()
  readonly #random = new SeededRandom(SEED)

  constructor(db: Database, keys: number) {
    this.#db = db
    this.#stored = Uint16Array.from({ length: keys }, (_, key) => key % DISTINCT_DOCUMENTS)
  }

  /** Writes every key once, in random order. */
  async load(): Promise<void> {
    const order = new Uint32Array(this.#stored.length)
    for (let key = 0; key < order.length; key++) {
      const position = this.#random.below(key + 1)
      order[key] = order[position] as number
      order[position] = key
    }
    for (let from = 0; from < order.length; from += BATCH_ROWS) {
      const keys = order.subarray(from, from + BATCH_ROWS)
      await this.#db.putMany(Array.from(keys, (key): Row => [nameOf(key), this.#documentOf(key)]))
    }
  }

  /** Returns operations per second. Overwritten keys are read back afterwards, which is not timed. */
  async measure(workload: WorkloadName, durationMs: number): Promise<number> {
    const { operation, callers } = WORKLOADS[workload]
    const keys = this.#stored.length
    const run = {
      get: () => this.#get(this.#random.below(keys)),
      scan: () => this.#scan(this.#random.below(keys - SCAN_KEYS + 1)),
      // Callers write disjoint keys, so that the last write of each key is known.
      put: (caller: number) => this.#put(caller + callers * this.#random.below(Math.floor(keys / callers))),
    }[operation]
    let completed = 0
    const startedMs = performance.now()
    await concurrently(callers, async (caller) => {
      do {
        await run(caller)
        completed++
      } while (performance.now() - startedMs < durationMs)
    })
    const rate = (1000 * completed) / (performance.now() - startedMs)
    const unread = this.#overwritten.values()
    await concurrently(callers, async () => {
      for (const key of unread) await this.#get(key)
    })
    this.#overwritten.clear()
    return rate
  }

  async #get(key: number): Promise<void> {
    this.#verify(key, await this.#db.get(nameOf(key)))
  }

  async #scan(first: number): Promise<void> {
    const rows = await this.#db.scan(nameOf(first), KEYS_END, SCAN_KEYS)
    if (rows.length !== SCAN_KEYS) throw new OperatingError(`a scan of ${SCAN_KEYS} keys returned ${rows.length}`)
    let key = first
    for (const [name, value] of rows) {
      if (name !== nameOf(key)) throw new OperatingError(`a scan returned another key in place of ${nameOf(key)}`)
      this.#verify(key++, value)
    }
  }

  async #put(key: number): Promise<void> {
    this.#stored[key] = ((this.#stored[key] as number) + 1) % DISTINCT_DOCUMENTS
    this.#overwritten.add(key)
    await this.#db.put(nameOf(key), this.#documentOf(key))
  }

  #verify(key: number, value: Uint8Array | undefined): void {
    if (value === undefined || !this.#documentOf(key).equals(value))
      throw new OperatingError(`${nameOf(key)} does not have the value of its last write`)
  }

  #documentOf(key: number): Buffer {
    return this.#documents[this.#stored[key] as number] as Buffer
  }
}

function nameOf(key: number): string {
  return `account/${String(key).padStart(8, '0')}`
}

async function concurrently(callers: number, run: (caller: number) => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: callers }, (_, caller) => run(caller)))
}

/** The records of one run, and the reads that compare the store with them. */
import { randomInt } from 'node:crypto'
import { Workload } from '../bulk/index.ts'
import type { ValueKind } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import type { SingleStore } from './single-store.ts'

export const VALUE_BYTES = 1024
export const SHORT_SCAN_RECORDS = 100
const PAGE_RECORDS = 1_000
const SCAN_LANES = 4
const SAMPLED_SCANS = 100
/** At least five minutes of retries, so that a long write stall is measured instead of ending the run. */
const ATTEMPTS_MAX = 1_500

interface Page {
  readonly items: readonly { readonly key: string; readonly value: string; readonly expiresIn?: number }[]
  readonly next: string | null
}

export class DataSet {
  readonly workload: Workload
  readonly #cluster: SingleStore
  readonly #prefix: string
  /** The store must hold exactly the records numbered from `#first` up to `#end`. */
  #first = 0
  readonly #end: number

  constructor(cluster: SingleStore, prefix: string, records: number, values: ValueKind = 'random') {
    const shape = { prefix, values, valueBytes: VALUE_BYTES, ttlEvery: 3, isShuffled: true, attemptsMax: ATTEMPTS_MAX }
    this.workload = new Workload(cluster, records, shape)
    this.#cluster = cluster
    this.#prefix = prefix
    this.#end = records
  }

  get records(): number {
    return this.#end - this.#first
  }

  /** The size of the keys and values. */
  get bytes(): number {
    return this.records * (this.#key(0).length + VALUE_BYTES)
  }

  /** Deletes an absent key in a random shard. This is logged and applied like any write, but changes no record. */
  probeWrite(): Promise<unknown> {
    const path = `/kv/${this.#key(randomInt(this.#end))}-absent`
    return this.workload.retried(() => this.#cluster.send('DELETE', path))
  }

  /** Deletes the lowest `count` records with a range delete. */
  async deleteFirst(count: number): Promise<void> {
    this.#first += count
    await this.#eachPage('DELETE', `start=${this.#prefix}&end=${this.#key(this.#first)}&partial=true`, () => {})
  }

  /** Scans all records, and verifies their keys, values and TTLs. */
  async scanAll(): Promise<void> {
    let next = this.#first
    await this.#eachPage<Page>('GET', `prefix=${this.#prefix}&limit=${PAGE_RECORDS}`, (page) => {
      this.#verifyPage(page, next)
      next += page.items.length
    })
    this.#verifyCount('a scan', next - this.#first, this.records)
  }

  /** Runs and verifies `count` short scans at random positions. */
  async shortScans(count: number): Promise<void> {
    let started = 0
    const lane = async (): Promise<void> => {
      while (started++ < count) {
        const first = randomInt(this.#first, this.#end - SHORT_SCAN_RECORDS + 1)
        let next = first
        await this.#eachPage<Page>(
          'GET',
          `start=${this.#key(first)}&end=${this.#key(first + SHORT_SCAN_RECORDS)}`,
          (page) => {
            this.#verifyPage(page, next)
            next += page.items.length
          },
        )
        this.#verifyCount('a short scan', next - first, SHORT_SCAN_RECORDS)
      }
    }
    await Promise.all(Array.from({ length: SCAN_LANES }, lane))
  }

  /** Counts all records, and verifies a sample. */
  async verify(): Promise<void> {
    let records = 0
    const query = `prefix=${this.#prefix}&count=true&partial=true`
    await this.#eachPage<{ count: number; next: string | null }>('GET', query, ({ count }) => {
      records += count
    })
    this.#verifyCount('a count', records, this.records)
    await this.shortScans(SAMPLED_SCANS)
  }

  #verifyPage({ items }: Page, first: number): void {
    for (const [i, item] of items.entries()) {
      const [key, value, ttl] = this.workload.entry(first + i)
      if (item.key !== key) throw new OperatingError(`a scan returned ${item.key} instead of ${key}`)
      if (item.value !== value) throw new OperatingError(`${key} has a wrong value`)
      if ((item.expiresIn === undefined) !== (ttl === undefined)) throw new OperatingError(`${key} has a wrong TTL`)
    }
  }

  #verifyCount(source: string, found: number, expected: number): void {
    if (found !== expected) throw new OperatingError(`${source} found ${found} records instead of ${expected}`)
  }

  async #eachPage<Document extends Pick<Page, 'next'>>(
    method: string,
    query: string,
    visit: (page: Document) => void,
  ): Promise<void> {
    for (let cursor = ''; ;) {
      const page = await this.workload.retried(() => this.#cluster.json<Document>(method, `/kv?${query}${cursor}`))
      visit(page)
      if (typeof page.next !== 'string') return
      cursor = `&cursor=${encodeURIComponent(page.next)}`
    }
  }

  #key(index: number): string {
    return this.workload.entry(index)[0]
  }
}

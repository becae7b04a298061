/**
 * Overwrites and deletes on more data than a history checker could hold. Each key has one writer, which repeats a write
 * with its idempotency key until it is acknowledged, so every read has exactly one correct result.
 */
import assert from 'node:assert/strict'
import { createCipheriv } from 'node:crypto'
import { present, type SeededRandom } from '../../../../src/base/index.ts'
import type { Client, EntryOf } from '../../../../src/client/index.ts'
import { keyBytes } from '../keys.ts'

export const VALUE_BYTES = 16_000
/** The number of consecutive keys that one step reads or writes. */
export const BLOCK_KEYS = 16

/** Repeats a request during an outage. */
export type Persist = <T>(kind: string, request: () => Promise<T>) => Promise<T>

/** A value, and the wall-clock period in which a snapshot may see it. */
interface State {
  /** Undefined for a deleted key. */
  readonly version: number | undefined
  readonly sentMs: number
  replacedMs: number
}

interface Row {
  readonly name: string
  /** Oldest first, since the last checked backup. */
  states: State[]
  /** The last acknowledged put, unless the key has been deleted. */
  stored?: { readonly version: number; readonly revision: number } | undefined
}

/** Its asynchronous methods must not run concurrently. */
export class Block {
  readonly #db: Client
  readonly #prefix: string
  readonly #number: number
  readonly #persist: Persist
  readonly #rows: readonly Row[] = Array.from({ length: BLOCK_KEYS }, (_, row) => ({
    name: row.toString(36),
    states: [],
  }))
  #writes = 0

  /** `start` is the start key of a shard. */
  constructor(db: Client, start: string, number: number, persist: Persist) {
    this.#prefix = `${start}~data/${number}/`
    this.#db = db.namespace(keyBytes(this.#prefix))
    this.#number = number
    this.#persist = persist
  }

  async load(): Promise<void> {
    await Promise.all(this.#rows.map((row) => this.#put(row, false)))
  }

  /** Checks the results of earlier writes, which have had time to reach the tables, and then changes most keys. */
  async step(random: SeededRandom): Promise<void> {
    await (random.chance(800) ? this.#checkGets() : this.#checkScan(random.chance(500)))
    const rows = random.sample(this.#rows, 750)
    await Promise.all(rows.map((row) => (random.chance(100) ? this.#delete(row) : this.#put(row, random.chance(500)))))
  }

  async check(): Promise<void> {
    await this.#checkGets()
    await this.#checkScan(false)
  }

  /** Returns, by key, an assertion on its value in a snapshot that was taken in this period. Forgets older values. */
  backupChecks(fromMs: number, toMs: number): [string, (value: Buffer | undefined) => void][] {
    return this.#rows.map((row) => {
      row.states = row.states.filter(({ replacedMs }) => replacedMs >= fromMs)
      const possible = row.states.filter(({ sentMs }) => sentMs <= toMs)
      const check = (value: Buffer | undefined): void =>
        assert(
          possible.some(({ version }) =>
            version === undefined ? value === undefined : value?.equals(this.#value(version)),
          ),
          `wrong backup: ${this.#number}/${row.name} ${value === undefined ? 'is missing' : 'has a wrong value'}`,
        )
      return [this.#prefix + row.name, check]
    })
  }

  async #write<T>(row: Row, version: number | undefined, request: () => Promise<T>): Promise<T> {
    const previous = row.states.at(-1)
    row.states.push({ version, sentMs: Date.now(), replacedMs: Number.POSITIVE_INFINITY })
    const result = await this.#persist(version === undefined ? 'delete' : 'put', request)
    if (previous !== undefined) previous.replacedMs = Date.now()
    return result
  }

  /** A condition makes every replica read the key. One that reads it wrongly then differs from the others. */
  async #put(row: Row, isConditional: boolean): Promise<void> {
    const version = ++this.#writes
    const condition = row.stored === undefined ? { ifAbsent: true } : { ifRevision: row.stored.revision }
    const options = { idempotencyKey: `data-${this.#number}-${version}`, ...(isConditional && condition) }
    const { revision } = await this.#write(row, version, () => this.#db.put(row.name, this.#value(version), options))
    row.stored = { version, revision }
  }

  async #delete(row: Row): Promise<void> {
    const idempotencyKey = `data-${this.#number}-${++this.#writes}`
    const existed = await this.#write(row, undefined, () => this.#db.del(row.name, { idempotencyKey }))
    assert.equal(
      existed,
      row.stored !== undefined,
      `wrong read: deleting ${this.#number}/${row.name} returned ${existed}`,
    )
    row.stored = undefined
  }

  async #checkGets(): Promise<void> {
    await Promise.all(
      this.#rows.map(async (row) => this.#verify(row, await this.#persist('get', () => this.#db.getEntry(row.name)))),
    )
  }

  async #checkScan(reverse: boolean): Promise<void> {
    const found = await this.#persist('scan', async () => {
      const entries = new Map<string, EntryOf>()
      for await (const entry of this.#db.scan({ reverse })) entries.set(Buffer.from(entry.key).toString(), entry)
      return entries
    })
    for (const row of this.#rows) this.#verify(row, found.get(row.name))
  }

  #verify({ name, stored }: Row, found: EntryOf | undefined): void {
    const problem = `wrong read: ${this.#number}/${name} has`
    assert.equal(
      found?.revision,
      stored?.revision,
      `${problem} revision ${found?.revision} instead of ${stored?.revision}`,
    )
    if (stored !== undefined)
      assert(this.#value(stored.version).equals(present(found, 'the entry').value), `${problem} a wrong value`)
  }

  /** A key stream is reproducible and incompressible. */
  #value(version: number): Buffer {
    const seed = Buffer.from(Float64Array.of(this.#number, version).buffer)
    return createCipheriv('aes-128-ctr', seed, seed).update(Buffer.alloc(VALUE_BYTES))
  }
}

/**
 * How keys move in from another database: a copy of everything, then what changes meanwhile, then a comparison of both sides. Keys that change are only noted, and read again when it is
 * their turn: so nothing gathers but names, and the order in which changes arrive does not matter.
 */
import { LIMITS } from '../../../src/base/index.ts'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import { percentEncode, type Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { type Delete, missingOf, splitBatches, textBytesOf, writeBatch } from '../batches.ts'
import type { Put } from '../import/line.ts'
import { READ_KEYS_MAX, type Source, type SourceEntry } from '../source.ts'

export interface MigrationOptions {
  /** Only keys that begin so move. */
  readonly prefix: Uint8Array
  /** Goes in front of each key. */
  readonly prepended: Uint8Array
  /** Whether nobody had keys there before, so that whatever the source does not have may go. */
  readonly isOwner: boolean
  readonly onKeys: (keys: number, bytes: number) => Promise<void>
}

export interface Comparison {
  /** That the source has. */
  readonly keys: number
  /** That were missing here or had another value, and have been written. */
  readonly written: number
  /** That only the cluster had, and that have been deleted. */
  readonly deleted: number
  /** That only the cluster has, and that may be somebody else's. */
  readonly foreign: number
}

const CHANGES_MAX = LIMITS.batchOpsMax / 2

interface Page {
  readonly items: readonly EntryDocument[]
  readonly next: string | null
}

export class Migration {
  readonly #session: Session
  readonly #source: Source
  readonly #options: MigrationOptions
  /** Keys of the source that have changed since they were read, as Latin-1 text of their bytes. */
  readonly #changed = new Set<string>()
  #hasGap = false
  #keys = 0
  #bytes = 0
  /** What does not fit into Flotilla: the reason, and the first such keys. */
  readonly unfit = new Map<string, Set<string>>()

  constructor(session: Session, source: Source, options: MigrationOptions) {
    this.#session = session
    this.#source = source
    this.#options = options
  }

  /** Begins to note changes. Before `copy`, or those of its time are missed. */
  follow(): Promise<void> {
    return this.#source.follow(
      (key) => this.#changed.add(Buffer.from(key).toString('latin1')),
      () => {
        this.#hasGap = true
      },
    )
  }

  async copy(): Promise<void> {
    for await (const entries of this.#source.entries()) await this.#write(this.#putsOf(entries))
  }

  /** Takes over what has changed since the last call; answers how many keys that were. */
  async catchUp(): Promise<number> {
    if (this.#hasGap) {
      this.#hasGap = false
      const { written, deleted } = await this.compare()
      return written + deleted
    }
    const names = [...this.#changed].slice(0, CHANGES_MAX)
    for (const name of names) this.#changed.delete(name)
    await this.#takeOver(names.map((name) => Buffer.from(name, 'latin1')))
    return names.length
  }

  /** Looks at every key on both sides and mends what differs. */
  async compare(): Promise<Comparison> {
    let keys = 0
    let written = 0
    for await (const entries of this.#source.entries()) {
      keys += entries.length
      for (const batch of splitBatches(this.#putsOf(entries))) {
        const missing = (await missingOf(this.#session, batch)) as readonly Put[]
        written += missing.length
        await this.#write(missing)
      }
    }
    return { keys, written, ...(await this.#compareBack()) }
  }

  /** Looks for keys that the source does not have. */
  async #compareBack(): Promise<{ readonly deleted: number; readonly foreign: number }> {
    let foreign = 0
    let deleted = 0
    const { prefix, prepended, isOwner } = this.#options
    const bounds = `prefix=${percentEncode(Buffer.concat([prepended, prefix]))}&keys_only=true&limit=${LIMITS.scanPageItemsMax}`
    let cursor: string | null = null
    do {
      const place: string = cursor === null ? '' : `&cursor=${percentEncode(Buffer.from(cursor, 'utf8'))}`
      const page: Page = await withRetries(
        this.#session,
        async (untilMs) => (await this.#session.getJson<Page>(`/kv?${bounds}${place}`, untilMs)).document,
      )
      const keys = page.items.map(({ key, keyEncoding }) => Buffer.from(key, keyEncoding ?? 'utf8'))
      for (let from = 0; from < keys.length; from += READ_KEYS_MAX) {
        const some = keys.slice(from, from + READ_KEYS_MAX)
        const found = await this.#source.read(some.map((key) => key.subarray(prepended.length)))
        const extra = some.filter((_, position) => found[position] === undefined)
        if (isOwner) await this.#write(extra.map(deleteOf))
        if (isOwner) deleted += extra.length
        else foreign += extra.length
      }
      cursor = page.next
    } while (cursor !== null)
    return { deleted, foreign }
  }

  async #takeOver(keys: readonly Buffer[]): Promise<void> {
    for (let from = 0; from < keys.length; from += READ_KEYS_MAX) {
      const some = keys.slice(from, from + READ_KEYS_MAX)
      const found = await this.#source.read(some)
      const gone = some.filter((_, position) => found[position] === undefined)
      const deletes = gone.map((key) => deleteOf(Buffer.concat([this.#options.prepended, key])))
      await this.#write([...deletes, ...this.#putsOf(found.filter((entry) => entry !== undefined))])
    }
  }

  async #write(writes: readonly (Put | Delete)[]): Promise<void> {
    for (const batch of splitBatches(writes)) {
      await writeBatch(this.#session, batch, false)
      this.#keys += batch.length
      for (const write of batch) this.#bytes += textBytesOf(write)
      await this.#options.onKeys(this.#keys, this.#bytes)
    }
  }

  /** Of those that fit. */
  #putsOf(entries: readonly SourceEntry[]): Put[] {
    return entries.flatMap(({ key, value, expiresInMs }) => {
      const name = Buffer.concat([this.#options.prepended, key])
      const reason = reasonAgainst(name, value)
      if (reason !== undefined) {
        const keys = this.unfit.get(reason) ?? new Set()
        this.unfit.set(reason, keys.add(name.toString('latin1')))
        return []
      }
      // Never sooner than there. Whole seconds are all that there is.
      const ttl =
        expiresInMs === undefined
          ? undefined
          : Math.min(LIMITS.ttlSecondsMax, Math.max(1, Math.ceil(expiresInMs / 1000)))
      const put = { op: 'put', key: name.toString('base64'), keyEncoding: 'base64' } as const
      const text = Buffer.from(value).toString('base64')
      return [{ ...put, value: text, encoding: 'base64', ...(ttl === undefined ? {} : { ttl }) }]
    })
  }
}

function deleteOf(key: Buffer): Delete {
  return { op: 'delete', key: key.toString('base64'), keyEncoding: 'base64' }
}

function reasonAgainst(key: Uint8Array, value: Uint8Array): string | undefined {
  if (key.length === 0) return 'the empty key'
  if (key.length > LIMITS.keyBytesMax) return `keys of more than ${LIMITS.keyBytesMax} bytes`
  return value.length > LIMITS.valueBytesMax ? `values of more than ${LIMITS.valueBytesMax} bytes` : undefined
}

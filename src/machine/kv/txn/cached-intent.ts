/**
 * A write intent cached in memory, so that `finish` need not read its row. The row is encoded lazily, only if a flush,
 * a snapshot or a lock set without the cache needs it. `participant.ts` decides which intents to cache.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { present } from '../../../base/index.ts'
import type { LazyPut, LazyRow } from '../../../storage/index.ts'
import { recordRevision, withRevision, writeRevision } from '../record.ts'
import type { ParticipantId } from './lock-types.ts'
import { encodeIntent, intentRow } from './write-intent.ts'

/** The subset of `MachineData` that an intent needs. */
interface Data {
  put(key: Key, record: Uint8Array): void
  putLazily(row: LazyRow): LazyPut
  deleteLazily(put: LazyPut): void
}

export class CachedIntent implements LazyRow {
  readonly #key: Key
  readonly #part: ParticipantId
  readonly #record: Uint8Array
  /** The revision at prepare time. `commit` overwrites it in place, and the row may be encoded after that. */
  readonly #revision: number
  readonly #put: LazyPut

  /** Stages the intent and takes ownership of `record`. */
  constructor(key: Key, part: ParticipantId, record: Uint8Array, data: Data) {
    this.#key = key
    this.#part = part
    this.#record = record
    this.#revision = present(recordRevision(record), 'a record in a supported format')
    this.#put = data.putLazily(this)
  }

  get name(): string {
    return intentRow(this.#key, this.#part)
  }

  get bytes(): number {
    return this.#key.length + this.#record.length
  }

  encode(): Uint8Array {
    return encodeIntent({ kind: 'put', record: withRevision(this.#record, this.#revision) })
  }

  /** Assigns the final revision and stores the record under its key. */
  commit(revision: number, data: Data): void {
    writeRevision(this.#record, revision)
    data.put(this.#key, this.#record)
  }

  unstage(data: Data): void {
    data.deleteLazily(this.#put)
  }
}

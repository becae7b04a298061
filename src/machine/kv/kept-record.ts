/**
 * A record that a prepared part will put, kept in memory so that `finish` need not read its staged row. The row is put lazily: it is built only when a flush, a snapshot or
 * a hold without the copy needs it. `parts.ts` decides which records are kept.
 */
import type { Key } from '../../../shard-map/index.ts'
import { present } from '../../base/index.ts'
import type { LazyPut, LazyRow } from '../../storage/index.ts'
import type { KvPartName } from './lock-types.ts'
import { recordRevision, withRevision, writeRevision } from './record.ts'
import { encodeStaged, stagedRow } from './staged.ts'

/** The part of `MachineData` that is used here. */
interface Data {
  put(key: Key, record: Uint8Array): void
  putLazily(row: LazyRow): LazyPut
  deleteLazily(put: LazyPut): void
}

export class KeptRecord implements LazyRow {
  readonly #key: Key
  readonly #part: KvPartName
  readonly #record: Uint8Array
  /** As it was prepared. `commit` changes the record in place, and the row may be built after that. */
  readonly #revision: number
  readonly #put: LazyPut

  /** Stages `record`, which nobody else has. */
  constructor(key: Key, part: KvPartName, record: Uint8Array, data: Data) {
    this.#key = key
    this.#part = part
    this.#record = record
    this.#revision = present(recordRevision(record), 'a record in a format this version knows')
    this.#put = data.putLazily(this)
  }

  get name(): string {
    return stagedRow(this.#key, this.#part)
  }

  get bytes(): number {
    return this.#key.length + this.#record.length
  }

  encode(): Uint8Array {
    return encodeStaged({ kind: 'put', record: withRevision(this.#record, this.#revision) })
  }

  /** The record becomes the key's. */
  commit(revision: number, data: Data): void {
    writeRevision(this.#record, revision)
    data.put(this.#key, this.#record)
  }

  unstage(data: Data): void {
    data.deleteLazily(this.#put)
  }
}

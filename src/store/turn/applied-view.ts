/**
 * The state machine's view of the data during apply: the overlay first, then the values prefetched for the batch. For a
 * watched shard it also captures each entry's changes; other shards pay for one field check.
 */
import { assert, present } from '../../base/index.ts'
import { decodeRecord, isAtomicCommand, type MachineData } from '../../machine/index.ts'
import type { Change } from '../../protocol/index.ts'
import type { DataKey, DataStore, LazyPut, LazyRow } from '../../storage/index.ts'
import type { ChangeBuffer } from '../changes/change-buffer.ts'
import type { Replica } from '../replica/replica.ts'
import type { ChangeKeeper } from './change-keeper.ts'

/** A change made by the current entry. `isKnown` is false if the previous value was not read. */
interface Noted {
  readonly change: Change
  readonly isKnown: boolean
}

export class AppliedView implements MachineData {
  readonly #data: DataStore
  readonly #keeper: ChangeKeeper
  readonly fetched = new Map<DataKey, Uint8Array | undefined>()
  found: MachineData['found'] = []
  #replica: Replica | undefined
  #group = 0
  #changes: ChangeBuffer | undefined
  #noted: Noted[] = []

  constructor(data: DataStore, keeper: ChangeKeeper) {
    this.#data = data
    this.#keeper = keeper
  }

  /** Selects the replica whose entry is applied next. */
  set replica(replica: Replica) {
    this.#replica = replica
    this.#group = replica.group
    this.#changes = replica.changes
  }

  get(key: DataKey): Uint8Array | undefined {
    const known = this.#data.peek(key)
    if (known !== undefined) return known ?? undefined
    assert(this.fetched.has(key), 'the state machine read a key that it did not declare')
    return this.fetched.get(key)
  }

  put(key: DataKey, value: Uint8Array): void {
    if (this.#changes !== undefined) this.#notePut(key, value, this.#changes.keepsPrevious)
    this.#data.put(this.#group, key, value)
  }

  delete(key: DataKey, revision: number, isExpired = false): void {
    if (this.#changes !== undefined) {
      const previous = this.#changes.keepsPrevious ? this.#before(key) : undefined
      // Deletes always read the key first, except that a range delete omits previous values beyond its memory limit.
      this.#noted.push({
        change: { key, revision, value: undefined, isExpired, previous: previous?.value },
        isKnown: true,
      })
    }
    this.#data.delete(this.#group, key)
  }

  forgetDue(key: DataKey, dueMs: number): void {
    this.#data.forgetDue(this.#group, key, dueMs)
  }

  /** Per-key metadata rows are invisible to watches. */
  putBeside(row: DataKey, value: Uint8Array): void {
    this.#data.put(this.#group, row, value)
  }

  deleteBeside(row: DataKey): void {
    this.#data.delete(this.#group, row)
  }

  putLazily(row: LazyRow): LazyPut {
    return this.#data.putLazily(this.#group, row)
  }

  deleteLazily(put: LazyPut): void {
    this.#data.deleteLazily(this.#group, put)
  }

  keepChanges(withPrevious: boolean): void {
    this.#keeper.begin(present(this.#replica, 'the replica'), withPrevious)
  }

  /** Whether the last applied entry produced changes for the history. */
  get hasNoted(): boolean {
    return this.#noted.length > 0
  }

  /**
   * Appends the captured changes to the history in revision order. Values overwritten within an atomic command are
   * omitted, because no reader could observe them.
   */
  handOn(command: Uint8Array): void {
    const noted = this.#noted
    this.#noted = []
    const changes = present(this.#changes, 'the changes of a watched shard')
    if (noted.length > 1) noted.sort((one, other) => one.change.revision - other.change.revision)
    const lastOf = noted.length > 1 && isAtomicCommand(command) ? lastRevisions(noted) : undefined
    for (const { change, isKnown } of noted) {
      // A TTL refresh keeps the record's revision and is not a change.
      if (change.revision <= changes.revision) continue
      if (lastOf === undefined || lastOf.get(change.key) === change.revision) changes.add(change, isKnown)
    }
  }

  #notePut(key: DataKey, record: Uint8Array, withPrevious: boolean): void {
    const { revision, value } = present(decodeRecord(record), 'a record in a format this version knows')
    const previous = withPrevious ? this.#before(key) : undefined
    const change = { key, revision, value, isExpired: false, previous: previous?.value }
    this.#noted.push({ change, isKnown: previous !== undefined })
  }

  /** Returns the key's current value, or undefined if it is neither in memory nor prefetched. */
  #before(key: DataKey): { readonly value: Uint8Array | undefined } | undefined {
    const known = this.#data.peek(key)
    if (known === undefined && !this.fetched.has(key)) return undefined
    const record = known === undefined ? this.fetched.get(key) : known
    if (record === undefined || record === null) return { value: undefined }
    return present(decodeRecord(record), 'a record in a format this version knows')
  }
}

function lastRevisions(noted: readonly Noted[]): ReadonlyMap<DataKey, number> {
  return new Map(noted.map(({ change }) => [change.key, change.revision]))
}

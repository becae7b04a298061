/** Executes single-key operations and assigns revisions. The caller checks the range epoch and locks. */
import { assert, incremented, integerBytes, KeyMap, present, unreachable } from '../../base/index.ts'
import type { MachineData } from '../machine.ts'
import { canFail } from './operation-table.ts'
import { OVERSIZED } from './read-limit.ts'
import {
  currentRevision,
  decodeRecord,
  encodeExpiringRecord,
  encodeRecord,
  recordExpiry,
  writeExpiry,
} from './record.ts'
import type { KvCondition, KvExpiry, KvOperation, KvOperationResult, KvResult } from './types.ts'

const ABSENT: KvOperationResult = { kind: 'get', found: false }
const UNTOUCHED: KvOperationResult = { kind: 'touch', found: false, revision: 0 }

/** The buffered writes of an atomic command: a record for each put, and the revision for each deletion. */
type Staged = KeyMap<Uint8Array | number>

/** The result of executing operations against a write buffer. */
interface Draft {
  readonly kind: 'draft'
  /** The revision of the last buffered write. */
  readonly revision: number
  readonly records: Staged
  readonly results: readonly KvOperationResult[]
  /** The expiry index entries of the replaced records. */
  readonly forgotten: readonly KvExpiry[]
}

export class RecordWriter {
  /** The revision of the last write, or 0. */
  revision: number
  /** The cluster time at which the TTLs of the current command start. */
  ttlStartMs = 0
  /** Whether the current command exceeds the read limit. Its user keys must then not be read. */
  isOversized = false
  /** Whether the current command has changed a TTL by `touch`. */
  hasTouched = false
  /** The records that `touch` has created in the current command, which nothing else has seen yet. */
  readonly #touched = new Map<string, Buffer>()

  constructor(revision: number) {
    assert(Number.isSafeInteger(revision) && revision >= 0, `invalid revision ${revision}`)
    this.revision = revision
  }

  endCommand(): void {
    this.isOversized = false
    this.hasTouched = false
    if (this.#touched.size > 0) this.#touched.clear()
  }

  /** Executes the operations in order. A failed condition affects only its own operation. */
  each(operations: readonly KvOperation[], data: MachineData): KvResult {
    if (this.isOversized) return OVERSIZED
    const results: KvOperationResult[] = []
    for (const operation of operations) results.push(this.operation(operation, data))
    return { kind: 'operations', results }
  }

  /** Executes all operations, or none if a condition fails. */
  atomic(operations: readonly KvOperation[], data: MachineData): KvResult {
    // A command that cannot abort needs no buffer.
    if (!operations.some(canFail)) return this.each(operations, data)
    const draft = this.draft(operations, data)
    if (draft.kind !== 'draft') return draft
    this.revision = draft.revision
    this.hasTouched = draft.results.some((result) => result.kind === 'touch' && result.found)
    for (const { key, dueMs } of draft.forgotten) data.forgetDue(key, dueMs)
    for (const [key, written] of draft.records) {
      if (typeof written === 'number') data.delete(key, written)
      else data.put(key, written)
    }
    return { kind: 'operations', results: draft.results }
  }

  /** Executes the operations against a buffer, without changing any state. */
  draft(
    operations: readonly KvOperation[],
    data: MachineData,
  ): Draft | (KvResult & { readonly kind: 'aborted' | 'malformed' }) {
    if (this.isOversized) return OVERSIZED
    const revisionBefore = this.revision
    const records: Staged = new KeyMap()
    const view = new StagedData(records, data)
    const results: KvOperationResult[] = []
    for (let index = 0; index < operations.length; index++) {
      const result = this.operation(present(operations[index], 'an operation'), view)
      if (result.kind === 'condition-failed') {
        this.revision = revisionBefore
        return { kind: 'aborted', index, revision: result.revision, ...(result.reason && { reason: result.reason }) }
      }
      results.push(result)
    }
    const { revision } = this
    this.revision = revisionBefore
    return { kind: 'draft', revision, records, results, forgotten: view.forgotten }
  }

  operation(operation: KvOperation, data: MachineData): KvOperationResult {
    switch (operation.kind) {
      case 'increment':
        return this.#increment(operation, data)
      case 'put': {
        if (operation.keepTtl === true) return this.#putKeepingTtl(operation, data)
        if (operation.condition.kind !== 'none') {
          const stored = data.get(operation.key)
          const current = currentRevision(stored)
          if (!holds(operation.condition, current)) return { kind: 'condition-failed', revision: current }
          forgetDue(operation.key, stored, data)
        }
        const revision = this.nextRevision()
        data.put(operation.key, this.#record(revision, operation.value, operation.ttlSeconds))
        return { kind: 'put', revision }
      }
      case 'touch': {
        const stored = data.get(operation.key)
        const current = currentRevision(stored)
        if (!holds(operation.condition, current)) return { kind: 'condition-failed', revision: current }
        if (stored === undefined) return UNTOUCHED
        return { kind: 'touch', found: true, revision: this.#touch(operation, stored, data) }
      }
      case 'delete': {
        const stored = data.get(operation.key)
        const current = currentRevision(stored)
        if (!holds(operation.condition, current)) return { kind: 'condition-failed', revision: current }
        if (current === undefined) return { kind: 'delete', deleted: false, revision: this.revision }
        forgetDue(operation.key, stored, data)
        const revision = this.nextRevision()
        data.delete(operation.key, revision)
        return { kind: 'delete', deleted: true, revision }
      }
      case 'get': {
        const stored = data.get(operation.key)
        if (stored === undefined) return ABSENT
        const record = present(decodeRecord(stored), 'a record in a supported format')
        return { kind: 'get', found: true, value: record.value, revision: record.revision }
      }
      default:
        return unreachable(operation)
    }
  }

  nextRevision(): number {
    return this.reserveRevisions(1)
  }

  /** Takes `count` consecutive revisions, and returns the first. */
  reserveRevisions(count: number): number {
    const last = this.revision + count
    if (!Number.isSafeInteger(last)) assert(false, `the revision counter overflowed at ${last}`)
    this.revision = last
    return last - count + 1
  }

  /** Returns the record's revision. Repeated touches of a key in one command share one copy of its value. */
  #touch({ key, ttlSeconds }: KvOperation & { kind: 'touch' }, stored: Uint8Array, data: MachineData): number {
    const { revision, value } = present(decodeRecord(stored), 'a record in a supported format')
    const dueMs = this.ttlStartMs + 1000 * ttlSeconds
    forgetDue(key, stored, data)
    let record = this.#touched.get(key)
    if (record === stored) writeExpiry(record, dueMs)
    else record = encodeExpiringRecord(revision, value, dueMs)
    this.#touched.set(key, record)
    if (!(data instanceof StagedData)) this.hasTouched = true
    data.put(key, record)
    return revision
  }

  #increment(operation: KvOperation & { kind: 'increment' }, data: MachineData): KvOperationResult {
    const { key, condition, ttlSeconds } = operation
    const stored = data.get(key)
    const record = stored && present(decodeRecord(stored), 'a record in a supported format')
    if (!holds(condition, record?.revision)) return { kind: 'condition-failed', revision: record?.revision }
    const sum = incremented(record?.value, operation)
    if (typeof sum === 'string') return { kind: 'condition-failed', revision: record?.revision, reason: sum }
    return { kind: 'increment', sum, revision: this.#replace(key, integerBytes(sum), record?.dueMs, ttlSeconds, data) }
  }

  #putKeepingTtl({ key, value, condition }: KvOperation & { kind: 'put' }, data: MachineData): KvOperationResult {
    const stored = data.get(key)
    const current = currentRevision(stored)
    if (!holds(condition, current)) return { kind: 'condition-failed', revision: current }
    return { kind: 'put', revision: this.#replace(key, value, stored && recordExpiry(stored), undefined, data) }
  }

  /** Writes a value that keeps the expiry time `dueMs`, if there is one, and returns its revision. */
  #replace(
    key: string,
    value: Uint8Array,
    dueMs: number | undefined,
    ttlSeconds: number | undefined,
    data: MachineData,
  ): number {
    const revision = this.nextRevision()
    if (dueMs === undefined) data.put(key, this.#record(revision, value, ttlSeconds))
    else data.put(key, encodeExpiringRecord(revision, value, dueMs))
    return revision
  }

  #record(revision: number, value: Uint8Array, ttlSeconds: number | undefined): Uint8Array {
    if (ttlSeconds === undefined) return encodeRecord(revision, value)
    return encodeExpiringRecord(revision, value, this.ttlStartMs + 1000 * ttlSeconds)
  }
}

/** A view of the data that buffers writes and reads them back. */
class StagedData implements MachineData {
  readonly #staged: Staged
  readonly #data: MachineData
  readonly forgotten: KvExpiry[] = []

  constructor(staged: Staged, data: MachineData) {
    this.#staged = staged
    this.#data = data
  }

  get found(): MachineData['found'] {
    return this.#data.found
  }

  get(key: string): Uint8Array | undefined {
    const staged = this.#staged.get(key)
    if (staged === undefined) return this.#data.get(key)
    return typeof staged === 'number' ? undefined : staged
  }

  put(key: string, record: Uint8Array): void {
    this.#staged.set(key, record)
  }

  delete(key: string, revision: number): void {
    this.#staged.set(key, revision)
  }

  keepChanges(withPrevious: boolean): void {
    this.#data.keepChanges(withPrevious)
  }

  forgetDue(key: string, dueMs: number): void {
    this.forgotten.push({ key, dueMs })
  }

  writeRun(): never {
    throw new Error('single-key operations must not write sorted runs')
  }

  putMetadata(): never {
    return noMetadata()
  }

  deleteMetadata(): never {
    return noMetadata()
  }

  putLazily(): never {
    return noMetadata()
  }

  deleteLazily(): never {
    return noMetadata()
  }
}

function noMetadata(): never {
  throw new Error('single-key operations must not write metadata rows')
}

/** Removes the expiry index entry of a record that is about to be replaced or deleted. */
export function forgetDue(key: string, stored: Uint8Array | undefined, data: MachineData): void {
  const dueMs = stored === undefined ? undefined : recordExpiry(stored)
  if (dueMs !== undefined) data.forgetDue(key, dueMs)
}

function holds(condition: KvCondition, current: number | undefined): boolean {
  switch (condition.kind) {
    case 'none':
      return true
    case 'absent':
      return current === undefined
    case 'exists':
      return current !== undefined
    case 'revision':
      return current === condition.revision
    default:
      return unreachable(condition)
  }
}

/** Hosts a key-value machine on a model data store, with an expiry index and metadata rows. */
import assert from 'node:assert/strict'
import { isMetadataRow, LIMITS } from '../../src/base/index.ts'
import {
  decodeRecord,
  encodeKvCommand,
  expandRun,
  type KvCommand,
  type KvExpiry,
  type KvIdempotentWrite,
  KvMachine,
  type KvOperation,
  type KvResult,
  type KvShard,
  type MachineData,
  type Needs,
} from '../../src/machine/index.ts'
import { expiryOf } from '../../src/storage/data-keys.ts'
import { checkNamedOnce, foundIn, headOf } from './found-in.ts'

const START_MS = 1_000_000

/** The data shared by the shards of a store. */
export class Data {
  readonly records = new Map<string, Uint8Array>()
  readonly due = new Map<string, KvExpiry>()

  view(needs: Needs): MachineData {
    const known = new Set([...needs.keys, ...needs.heads])
    const heads = new Set(needs.heads)
    const put = (key: string, value: Uint8Array): void => {
      known.add(key)
      heads.delete(key)
      this.records.set(key, value)
      const dueMs = expiryOf(key, value)
      if (dueMs !== undefined) this.due.set(`${dueMs} ${key}`, { key, dueMs })
    }
    const remove = (key: string): void => {
      known.add(key)
      heads.delete(key)
      this.records.delete(key)
    }
    return {
      found: foundIn(this.records, needs),
      get: (key) => {
        assert.ok(known.has(key), `${JSON.stringify(key)} was not named`)
        const record = this.records.get(key)
        return heads.has(key) ? headOf(record) : record
      },
      put,
      delete: remove,
      forgetDue: (key, dueMs) => {
        this.due.delete(`${dueMs} ${key}`)
      },
      writeRun: (run, firstRevision) => expandRun(run, firstRevision, { put, delete: remove }),
      keepChanges: () => assert.fail('nobody watches'),
      putMetadata: put,
      deleteMetadata: remove,
      putLazily: (row) => {
        put(row.name, row.encode())
        return { row }
      },
      deleteLazily: ({ row }) => {
        assert.deepEqual(row.encode(), this.records.get(row.name), 'a lazy row is the same whenever it is built')
        remove(row.name)
      },
    }
  }

  text(key: string): string | undefined {
    const record = this.records.get(key)
    return record && Buffer.from(decodeRecord(record)?.value ?? []).toString()
  }

  get outcomes(): number {
    return [...this.records.keys()].filter(isMetadataRow).length
  }
}

export class Host {
  readonly data: Data
  readonly machine: KvMachine
  readonly epoch: number
  nowMs = START_MS

  constructor(shard: KvShard = { start: '', end: undefined, epoch: { range: 1 } }, from?: Host) {
    this.data = from?.data ?? new Data()
    this.epoch = shard.epoch.range
    this.nowMs = from?.nowMs ?? START_MS
    const machine = from === undefined ? new KvMachine(shard) : KvMachine.restore(from.machine.save(), shard)
    this.machine = machine instanceof KvMachine ? machine : assert.fail(machine.reason)
  }

  /** Encodes the command and sets its time, as a leader does. */
  run(command: KvCommand): KvResult {
    const bytes = this.machine.stamped(encodeKvCommand(command), this.nowMs)
    const needs: Needs = { keys: [], heads: [], ranges: [] }
    this.machine.needs(bytes, needs)
    checkNamedOnce(needs)
    return this.machine.apply(bytes, this.data.view(needs))
  }

  once(
    key: string,
    command: KvIdempotentWrite,
    more: { fingerprint?: number; askedMs?: number; positions?: number[] } = {},
  ) {
    const { fingerprint = 1, askedMs = this.nowMs } = more
    const parts = command.kind === 'operations' && !command.atomic ? command.operations : []
    const positions = more.positions ?? parts.filter(({ kind }) => kind !== 'get').map((_, i) => i)
    const once = { key, fingerprint, askedMs, positions }
    return this.run({ kind: 'once', rangeEpoch: command.rangeEpoch, once, proposedMs: 0, command })
  }

  operations(operations: readonly KvOperation[], atomic = false): KvIdempotentWrite {
    return { kind: 'operations', rangeEpoch: this.epoch, atomic, operations }
  }

  /** Expires all due records, as a leader does. */
  expire(): void {
    const isDue = ({ dueMs }: KvExpiry): boolean => dueMs <= this.nowMs
    const rows = [...this.data.due.values()].filter(isDue).slice(0, LIMITS.expireKeysMax)
    this.run({ kind: 'expire', rangeEpoch: this.epoch, clockMs: this.nowMs, rows })
  }
}

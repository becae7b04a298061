/**
 * Reads and writes, which are encoded by hand in `request-codec.ts` and `reply-codec.ts`. Like every shard request,
 * they carry the epoch known to the sender. If that is outdated, the store returns STALE_EPOCH with the current
 * descriptors.
 */
import type { Epoch, Key, ReplicaId, ShardId, StoreId } from '../../../shard-map/index.ts'
import type { TraceContext } from '../../base/index.ts'
import type { KvOperation, KvResult } from '../../machine/index.ts'
import type { Item } from '../kv/item-codec.ts'

/** The codes of the requests and of their replies. */
export const DATA_CODES = { write: 0, get: 1, scan: 2 } as const

export type Consistency = 'linearizable' | 'stale'

/** A transaction's place among those that contend for its keys; see `src/store/contention/reservations.ts`. */
export interface Ticket {
  /** Random, and below 2^32. */
  readonly id: number
  /** Whether the caller uses the same id after a conflict, as `transact` does. */
  readonly isReturning: boolean
  /** When it first tried to commit, on its caller's wall clock. */
  readonly startedMs: number
  /** The time since then, which reveals a wrong clock. */
  readonly ageMs: number
  /** The time until its deadline. */
  readonly remainingMs: number
  /** The time that it expects to need from the start of a turn until its next command arrives. */
  readonly workMs: number
}

/**
 * States that the sender's voter `replica` was in `term` after a linearizable read started. A leader of that term that
 * forms a quorum with this voter needs no ReadIndex round.
 */
export interface Voucher {
  readonly replica: ReplicaId
  readonly term: number
  /** Read operations that the follower served itself since it last forwarded a read. They count as the shard's load. */
  readonly unseen?: number
}

/** Requests remaining TTLs. */
type WithTtls = boolean | undefined

export interface RequestedShard {
  readonly shard: ShardId
  readonly rangeEpoch: number
}

export type DataRequest =
  /** `command` is an encoded state machine command, which is not decoded on its way to the log. */
  | {
      readonly kind: 'write'
      readonly shard: ShardId
      readonly rangeEpoch: number
      readonly command: Uint8Array
      /** The parent span, if the request is traced. */
      readonly trace?: TraceContext
      /** Requests the resume key of a range delete, so that the next slice spares keys written behind it. */
      readonly withPlace?: true | undefined
      /** No client waits for this write, so the leader may delay it for a few milliseconds to batch it. */
      readonly isDeferrable?: true | undefined
      readonly ticket?: Ticket | undefined
      /** No reservation holds the write back. It is an expiry, or its coordinator has waited for long enough. */
      readonly isOverdue?: true | undefined
      /** The router has time for a longer attempt, so a write that cannot wait for its turn in this one is rejected. */
      readonly isResendable?: true | undefined
      /** The leader admits the write at the disk reserve, like a delete. */
      readonly usesReserve?: boolean | undefined
      /** The write is control traffic, unless its size makes it bulk traffic. */
      readonly isControl?: boolean | undefined
      /** The tenant in whose turn the leader admits the write. */
      readonly tokenName?: string | undefined
      readonly origin?: DeleteOrigin | undefined
    }
  | {
      readonly kind: 'get'
      readonly shard: ShardId
      readonly rangeEpoch: number
      readonly consistency: Consistency
      readonly keys: readonly Key[]
      readonly trace?: TraceContext
      readonly voucher?: Voucher
      readonly withTtls?: WithTtls
      /**
       * The leader that has confirmed an earlier read of this shard for the same operation. Its data only gets newer, so
       * it needs no second confirmation, even if it has been deposed since.
       */
      readonly confirmedBy?: StoreId | undefined
    }
  | {
      readonly kind: 'scan'
      readonly shard: ShardId
      readonly rangeEpoch: number
      readonly consistency: Consistency
      readonly start: Key
      readonly end: Key | undefined
      readonly reverse: boolean
      readonly keysOnly: boolean
      /** Allows the reply to exceed `itemsMax`, and to have only one item without a value, after which the count continues. */
      readonly countOnly?: true | undefined
      readonly itemsMax: number
      readonly bytesMax: number
      readonly trace?: TraceContext
      readonly voucher?: Voucher
      readonly withTtls?: WithTtls
    }

export interface RequestTiming {
  /**
   * Milliseconds from the request's arrival at the leader's store until its entry was committed, or its read confirmed.
   */
  readonly raftMs: number
  readonly applyMs: number
}

/** The value of an existing key. */
export interface Found {
  readonly value: Uint8Array
  readonly revision: number
  /** A lower bound of the remaining TTL. Absent if the key has none or it was not requested. */
  readonly expiresInSeconds?: number
}

export type DataReply =
  | { readonly kind: 'write'; readonly result: KvResult; readonly timing: RequestTiming; readonly epoch: Epoch }
  | {
      readonly kind: 'get'
      readonly values: readonly (Found | undefined)[]
      readonly timing: RequestTiming
      readonly epoch: Epoch
      readonly stalenessMs: number
    }
  | {
      readonly kind: 'scan'
      readonly items: readonly Item[]
      /** With `countOnly`, the number of keys before `items`. */
      readonly omitted?: number
      readonly more: boolean
      readonly timing: RequestTiming
      readonly epoch: Epoch
      readonly stalenessMs: number
    }

/** Whether the operations renew a lease: one `touch` with a revision condition. */
export function isRenewal(operations: readonly KvOperation[]): boolean {
  const [first] = operations
  return operations.length === 1 && first?.kind === 'touch' && first.condition.kind === 'revision'
}

/** Append only: each field is a request extension, whose tag follows from its index. */
export const ORIGIN_FIELDS = ['start', 'end', 'address', 'requestId', 'token', 'retryId'] as const

/** The capacity of an extension. Longer fields are cut. */
export const ORIGIN_CHARS_MAX = 255

/**
 * The whole range and the caller of a range delete. Each slice carries them to its leader, for the audit log. All are
 * Latin-1 strings. `end` is absent at the end of the key space, and only a gateway sets the last four.
 */
export type DeleteOrigin = { readonly [Field in (typeof ORIGIN_FIELDS)[number]]?: string | undefined }

/**
 * Requests and responses of etcd's KV service. Field numbers are those of `etcdserverpb` and `mvccpb`. Reads are
 * linearizable, which is the default. Decoders throw a RangeError for a malformed response.
 */
import type { Field, Message } from './protobuf.ts'

export interface EtcdEntry {
  readonly key: string
  readonly value: Buffer
  /** The revision of the last modification. */
  readonly revision: number
}

type Request = readonly Field[]

const COMPARE_MOD_REVISION = 2
/** As a range end, selects all keys from the start key onwards. */
const UNBOUNDED = '\0'

export const etcdKv = {
  PUT: '/etcdserverpb.KV/Put',
  RANGE: '/etcdserverpb.KV/Range',
  TXN: '/etcdserverpb.KV/Txn',

  put: (key: string, value: string | Uint8Array): Request => [
    [1, key],
    [2, value],
  ],
  get: (key: string): Request => [[1, key]],
  scan: (start: string, limit: number, end = UNBOUNDED): Request => [
    [1, start],
    [2, end],
    [3, limit],
  ],

  /** A transaction is a list of these three fields. Revision 0 requires that the key is absent. */
  ifRevision: (key: string, revision: number): Field => [
    1,
    [
      [2, COMPARE_MOD_REVISION],
      [3, key],
      [6, revision],
    ],
  ],
  thenGet: (key: string): Field => [2, [[1, etcdKv.get(key)]]],
  thenPut: (key: string, value: string | Uint8Array): Field => [2, [[2, etcdKv.put(key, value)]]],

  /** The store revision, which every valid response has. */
  revision(response: Message): number {
    const revision = response.message(1)?.integer(3) ?? 0
    if (revision === 0) throw new RangeError('the etcd response has no revision')
    return revision
  },
  value: (range: Message): Buffer | undefined => range.message(2)?.bytes(5),
  entries: (range: Message): EtcdEntry[] =>
    range
      .messages(2)
      .map((entry) => ({ key: entry.bytes(1).toString(), revision: entry.integer(3), value: entry.bytes(5) })),
  succeeded: (txn: Message): boolean => txn.integer(2) === 1,
  /** The responses to a transaction's gets. */
  ranges: (txn: Message): Message[] => txn.messages(3).flatMap((response) => response.messages(1)),
}

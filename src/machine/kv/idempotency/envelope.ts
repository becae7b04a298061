/**
 * Encodes an idempotent write: an envelope with the idempotency key around an ordinary command.
 *
 *   0   1  format: 9
 *   1   1  flags: 1 wraps a transaction
 *   2   4  range epoch
 *   6   2  number of positions
 *   8   6  cluster time of the proposal, set by the leader; also the start of any TTLs
 *   14  6  cluster time of the first attempt; 0 if unknown, which only returns the shard's time
 *   20  8  fingerprint of the whole request, never 0
 *   28  2  length of the idempotency key, followed by the key
 *          positions, 2 bytes each, ascending; see `KvIdempotency.positions`
 *          the inner command, of format 1, 2, 3 or 10, with the same range epoch
 */

import { assert, LIMITS } from '../../../base/index.ts'
import { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { flagsOf } from '../extended-commands.ts'
import { FORMAT_TRANSACTION } from '../txn/transaction-command.ts'
import type { KvIdempotency } from '../types.ts'

export const FORMAT_IDEMPOTENT = 9
export const FLAG_TRANSACTION = 1
const POSITION_COUNT_OFFSET = 6
const KEY_LENGTH_OFFSET = 28
const HEADER_BYTES = 30

/** `inner` is the encoded command to wrap. */
export function encodeIdempotent(
  rangeEpoch: number,
  once: KvIdempotency,
  proposedMs: number,
  inner: Uint8Array,
): Uint8Array {
  const { key, positions, askedMs, fingerprint } = once
  assert(key.length >= 1 && key.length <= LIMITS.idempotencyKeyCharsMax, `invalid idempotency key length ${key.length}`)
  const writer = new ByteWriter(HEADER_BYTES + key.length + 2 * positions.length + inner.length)
    .u8(FORMAT_IDEMPOTENT)
    .u8(flagsFor(inner))
    .u32(rangeEpoch)
    .u16(positions.length)
    .u48(proposedMs)
    .u48(askedMs)
    .u53(fingerprint)
    .u16(key.length)
    .latin1(key)
  for (const position of positions) writer.u16(position)
  return writer.bytes(inner).finish()
}

export interface IdempotentEnvelope {
  readonly rangeEpoch: number
  readonly once: KvIdempotency
  readonly proposedMs: number
  readonly inner: Uint8Array
}

/** Returns the envelope or an error message. Does not decode the inner command. */
export function decodeIdempotent(bytes: Uint8Array): IdempotentEnvelope | string {
  const flags = flagsOf(bytes)
  if (flags > FLAG_TRANSACTION) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const count = reader.u16()
  const proposedMs = reader.u48()
  const askedMs = reader.u48()
  const fingerprint = reader.u53()
  const keyChars = reader.u16()
  if (count > LIMITS.batchOpsMax) return `${count} positions, at most ${LIMITS.batchOpsMax}`
  if (keyChars < 1 || keyChars > LIMITS.idempotencyKeyCharsMax) return `invalid idempotency key length ${keyChars}`
  if (fingerprint === 0) return 'the fingerprint must not be 0'
  const key = reader.latin1(keyChars)
  const positions: number[] = []
  for (let i = 0; i < count; i++) positions.push(reader.u16())
  if (reader.failed) return 'truncated input'
  if (positions.some((position, i) => i > 0 && position <= (positions[i - 1] as number)))
    return 'positions out of order'
  const inner = reader.rest()
  if (flags !== flagsFor(inner)) return 'the transaction flag does not match the inner command'
  return { rangeEpoch, once: { key, fingerprint, askedMs, positions }, proposedMs, inner }
}

/** The format of the inner command, without decoding or validating the envelope. */
export function innerFormat(bytes: Uint8Array): number | undefined {
  return bytes[HEADER_BYTES + u16At(bytes, KEY_LENGTH_OFFSET) + 2 * u16At(bytes, POSITION_COUNT_OFFSET)]
}

function u16At(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset] ?? 0) << 8) | (bytes[offset + 1] ?? 0)
}

function flagsFor(inner: Uint8Array): number {
  return inner[0] === FORMAT_TRANSACTION ? FLAG_TRANSACTION : 0
}

/** Commands of application state machines, and their outcomes. */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import { pack } from '../../machine/index.ts'
import { FieldReader } from '../encoding/field-reader.ts'
import {
  checked,
  count,
  countIn,
  element,
  type Field,
  flag,
  list,
  measure,
  nested,
  optional,
  orNull,
  record,
  text,
  toPlain,
  type ValueOf,
  variants,
} from '../encoding/fields.ts'
import { isErrorCode } from '../errors/error-table.ts'
import type { ErrorCode } from '../errors/errors.ts'
import { type MessageOf, reply, request } from './declare.ts'

/** In place of a shard id, lets a store evaluate a command without leading its instance key. */
export const ANY_STORE = 0

const outcome = variants('kind', {
  result: { json: text },
  /** Conclusive for all attempts with the same idempotency key. The oldest stored receipts lack the optional fields. */
  failure: {
    code: element((fields): ErrorCode => {
      const code = fields.text()
      return isErrorCode(code) ? code : 'COMMAND_REJECTED'
    }),
    message: text,
    applicationCode: optional(orNull(text)),
    detailsJson: optional(orNull(text)),
    /** Whether the cause is a bug in the machine. */
    isFault: optional(orNull(flag)),
  },
  'no-machine': {},
  late: { clockMs: count },
})
export type CommandOutcome = ValueOf<typeof outcome>

function nonEmptyKey(bytesMax: number): Field<Key> {
  return checked(
    element((fields) => fields.key(bytesMax)),
    (key) => key !== '',
  )
}

const COMMAND = {
  machine: text,
  /** The instance key, including any namespace. */
  key: nonEmptyKey(LIMITS.keyBytesMax),
  /** JSON text. */
  command: text,
  /** The first bytes of `key` that form a namespace. The machine sees only keys relative to it. */
  namespaceBytes: count,
  /** The prefixes of the caller's token. Empty if it may access all keys. */
  prefixes: list(nonEmptyKey(LIMITS.keyBytesMax)),
}

const idempotency = record({
  key: nonEmptyKey(LIMITS.idempotencyKeyCharsMax),
  fingerprint: countIn(1),
  askedMs: countIn(0, 2 ** 48 - 1),
})

export const EXECUTE = request('execute', {
  code: 37,
  target: 'store',
  fields: record({
    /** The shard that the store must lead, or `ANY_STORE`. */
    shard: count,
    rangeEpoch: count,
    ...COMMAND,
    /** The timeout of the whole call, which may exceed that of this attempt. */
    timeoutMs: measure,
    once: orNull(nested(idempotency)),
    /** The access token whose share of the store's limits is charged. */
    tokenName: optional(orNull(text)),
  }),
  replies: [reply('execute', { code: 25, fields: record({ outcome }) })],
})
export type ExecuteRequest = MessageOf<typeof EXECUTE>
export type MachineCommand = Pick<ExecuteRequest, keyof typeof COMMAND>

/** A receipt stores a result or a failure, with the command's canonical fingerprint, which the oldest ones lack. */
const receipt = record({ outcome, canonical: orNull(count) })

/** Encodes the content of a receipt. */
export function encodeOutcome(outcome: CommandOutcome, canonical?: number): Uint8Array {
  return pack(toPlain(receipt, { outcome, canonical }))
}

/** Returns undefined if the bytes are malformed. */
export function decodeOutcome(bytes: Uint8Array): ValueOf<typeof receipt> | undefined {
  const fields = FieldReader.unpack(bytes)
  const value = receipt.read(fields)
  return fields.failed ? undefined : value
}

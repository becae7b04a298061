/**
 * Encodes an error as a MessagePack array:
 *
 *   [code, message, outcome, retryable, shard, leader, hint, revision, index, [shard, ...], lock, reason, bytes]
 *
 * Absent fields are null, except `revision`: there, false is an absent field and null an absent key. An unknown code
 * decodes as UNAVAILABLE with the sender's `outcome` and `retryable`. An unknown reason is dropped.
 */

import { shardToPlain } from '../../../shard-map/index.ts'
import { isCount } from '../../base/index.ts'
import type { FieldReader } from '../encoding/field-reader.ts'
import { toPlain } from '../encoding/fields.ts'
import { lockConflict } from '../messages/locks.ts'
import { isErrorCode } from './error-table.ts'
import { ERROR_REASONS, type ErrorValue } from './errors.ts'

/** Append only: an outcome is encoded as its index. */
const OUTCOMES = ['none', 'applied', 'unknown'] as const

export function errorToPlain(error: ErrorValue): readonly unknown[] {
  return [
    error.code,
    error.message,
    OUTCOMES.indexOf(error.outcome),
    error.retryable,
    error.shard ?? null,
    error.leader ?? null,
    error.hint ?? null,
    error.revision === undefined ? false : error.revision,
    error.index ?? null,
    error.shards === undefined ? null : error.shards.map(shardToPlain),
    ...trailingFields(error),
  ]
}

/** Optional fields. A decoder ignores the ones that it does not know. */
function trailingFields({ lock, reason, bytes }: ErrorValue): readonly unknown[] {
  const plainLock = lock === undefined ? null : toPlain(lockConflict, lock)
  if (bytes !== undefined) return [plainLock, reason ?? null, bytes]
  if (reason !== undefined) return [plainLock, reason]
  return plainLock === null ? [] : [plainLock]
}

export function readError(fields: FieldReader): ErrorValue {
  const code = fields.text()
  const message = fields.text()
  const outcome = fields.choice(OUTCOMES)
  const retryable = fields.flag()
  const shard = fields.optional(() => fields.count())
  const leader = fields.optional(() => fields.text())
  const hint = fields.optional(() => fields.text())
  const revision = readRevision(fields)
  const index = fields.optional(() => fields.count())
  const shards = fields.optional(() => fields.flat(1, (list) => list.shard()))
  const lock = fields.optional(() => fields.nested(lockConflict.read))
  const reasonText = fields.optional(() => fields.text())
  const reason = ERROR_REASONS.find((each) => each === reasonText)
  const bytes = fields.optional(() => fields.count())
  const known = isErrorCode(code)
  return {
    code: known ? code : 'UNAVAILABLE',
    message: known ? message : `${code}: ${message}`,
    outcome,
    retryable,
    ...(shard === undefined ? {} : { shard }),
    ...(leader === undefined ? {} : { leader }),
    ...(hint === undefined ? {} : { hint }),
    ...(revision === undefined ? {} : { revision }),
    ...(index === undefined ? {} : { index }),
    ...(shards === undefined ? {} : { shards }),
    ...(lock === undefined ? {} : { lock }),
    ...(reason === undefined ? {} : { reason }),
    ...(bytes === undefined ? {} : { bytes }),
  }
}

function readRevision(fields: FieldReader): number | null | undefined {
  const value = fields.any()
  if (value === false) return undefined
  if (value === null || isCount(value)) return value
  fields.fail()
  return undefined
}

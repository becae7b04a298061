/** Formats errors as `application/problem+json` (RFC 9457). */

import type { z } from 'zod'
import { ERROR_TABLE, type ErrorValue } from '../../protocol/index.ts'
import type { problem } from '../openapi/common-schemas.ts'

export const PROBLEM_CONTENT_TYPE = 'application/problem+json'

/** Long enough for an election to finish or a queue to drain. */
export const RETRY_AFTER_SECONDS = 1

/** Both JSON and MessagePack omit the undefined members. */
export type Problem = Readonly<z.infer<typeof problem>>

/** `extensions` are further members, such as the reasons why a store is not ready. */
export function problemOf(
  error: ErrorValue,
  requestId: string,
  extensions?: Readonly<Record<string, unknown>>,
): Problem {
  const meaning = ERROR_TABLE[error.code]
  return {
    type: `urn:flotilla:error:${error.code}`,
    title: meaning.title,
    status: meaning.httpStatus,
    detail: error.message,
    code: error.code,
    retryable: error.retryable,
    outcome: error.outcome,
    reason: error.reason,
    shard: error.shard,
    leader: error.leader,
    hint: error.hint ?? meaning.cure,
    revision: error.revision,
    index: error.index,
    applicationCode: error.applicationCode,
    details: error.details,
    ...extensions,
    requestId,
  }
}

/** Whether responses with this status carry Retry-After. */
export function hasRetryAfter(status: number): boolean {
  return status === 429 || status === 503
}

/**
 * Parses `If-Match` and `If-None-Match`, with revisions as ETags (RFC 9110 sections 8.8.3 and 13.1). Writes reject
 * unsupported forms, so that a condition is never silently dropped. Compressing proxies alter ETags, which
 * `Exchange.tag` tries to prevent. A weakened tag (nginx: `W/"5"`) cannot satisfy `If-Match`, so the write is rejected
 * with a hint. An encoding suffix (Apache httpd and Caddy: `"5-gzip"`, Jetty: `"5--gzip"`) still identifies one
 * revision and is accepted.
 */

import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { KvCondition } from '../../ports/router-types.ts'

const UNCONDITIONAL: KvCondition = { kind: 'none' }
const ABSENT: KvCondition = { kind: 'absent' }
const EXISTS: KvCondition = { kind: 'exists' }
const REVISION_TAG = /^"(0|[1-9][0-9]{0,15})(?:--?(?:gzip|br|zstd|deflate))?"$/
const WEAK = 'W/'

/** Parses a write condition. Throws INVALID_ARGUMENT for unsupported forms. */
export function parseConditions(ifMatch: string | undefined, ifNoneMatch: string | undefined): KvCondition {
  if (ifMatch === undefined) {
    if (ifNoneMatch === undefined) return UNCONDITIONAL
    if (ifNoneMatch === '*') return ABSENT
    throw invalidArgument('If-None-Match must be *', 'Use If-None-Match: * to write only when the key is absent.')
  }
  if (ifNoneMatch !== undefined) throw invalidArgument('If-Match and If-None-Match cannot be used together')
  if (ifMatch === '*') return EXISTS
  const revision = revisionOf(ifMatch)
  if (revision !== undefined) return { kind: 'revision', revision }
  if (ifMatch.startsWith(WEAK) && revisionOf(ifMatch.slice(WEAK.length)) !== undefined) {
    throw invalidArgument(
      'a weak ETag never matches; an intermediary such as a compressing proxy has altered the ETag',
      'Send the number of the header Flotilla-Revision in double quotes, for example If-Match: "42".',
    )
  }
  throw invalidArgument(
    'If-Match must be * or one revision in double quotes',
    'Send the ETag of an earlier response, for example If-Match: "42", or If-None-Match: * if the key must not exist.',
  )
}

/**
 * Throws INVALID_ARGUMENT if a date is the only condition of a write. Keys have no modification time, and ignoring the
 * header, as HTTP prescribes, would make the write unconditional.
 */
export function rejectDates(exchange: Exchange): void {
  if (exchange.requestHeaders['if-unmodified-since'] === undefined) return
  if (exchange.requestHeaders['if-match'] !== undefined || exchange.requestHeaders['if-none-match'] !== undefined)
    return
  throw invalidArgument(
    'If-Unmodified-Since is not supported, because keys have no modification time',
    'Use If-Match with the ETag.',
  )
}

/** Throws INVALID_ARGUMENT if the request has conditions, which `what` does not support. */
export function rejectConditions(exchange: Exchange, what: string): void {
  rejectDates(exchange)
  if (exchange.requestHeaders['if-match'] !== undefined || exchange.requestHeaders['if-none-match'] !== undefined) {
    throw invalidArgument(`${what} does not support If-Match or If-None-Match`)
  }
}

/**
 * Whether an ETag list matches the revision. `*` matches any. `If-Match` uses strong comparison and `If-None-Match`
 * weak.
 */
export function names(list: string, revision: number, comparison: 'strong' | 'weak'): boolean {
  if (list.trim() === '*') return true
  return list.split(',').some((part) => {
    const tag = part.trim()
    return revisionOf(comparison === 'weak' && tag.startsWith(WEAK) ? tag.slice(WEAK.length) : tag) === revision
  })
}

/** The revision that a strong tag names. */
function revisionOf(tag: string): number | undefined {
  const revision = Number(REVISION_TAG.exec(tag)?.[1] ?? Number.NaN)
  return Number.isSafeInteger(revision) ? revision : undefined
}

/**
 * Conditions as HTTP spells them: `If-Match` and `If-None-Match`, with revisions as entity tags (RFC 9110 sections 8.8.3 and 13.1). Only the forms the contract
 * names are taken on writes; a condition that is not understood must never turn into no condition.
 *
 * Proxies that compress alter tags. Some weaken them (nginx: `W/"5"`): `If-Match` compares strongly, so such a tag matches nothing, and a write that has one is
 * refused with the cure; `Exchange.tag` has them leave the tags alone. Others say inside of the tag how the bytes were encoded (Apache httpd and Caddy: `"5-gzip"`,
 * Jetty: `"5--gzip"`). That is a strong tag, of revision 5 and no other, so it is taken for what it names.
 */
import type { Exchange } from './exchange.ts'
import { invalidArgument } from './failures.ts'
import type { KvCondition } from './router-types.ts'

const UNCONDITIONAL: KvCondition = { kind: 'none' }
const ABSENT: KvCondition = { kind: 'absent' }
const EXISTS: KvCondition = { kind: 'exists' }
const REVISION_TAG = /^"(0|[1-9][0-9]{0,15})(?:--?(?:gzip|br|zstd|deflate))?"$/
const WEAK = 'W/'

/** The condition of a write; throws INVALID_ARGUMENT for anything the contract does not name. */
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
    'Send the ETag of an earlier response, for example If-Match: "42".',
  )
}

/**
 * Throws INVALID_ARGUMENT for a write that depends on a date alone. Keys have none, and HTTP would have the header ignored then: the write that it should have
 * prevented would happen. Beside a condition on the revision it says nothing more.
 */
export function refuseDates(exchange: Exchange): void {
  if (exchange.requestHeaders['if-unmodified-since'] === undefined) return
  if (exchange.requestHeaders['if-match'] !== undefined || exchange.requestHeaders['if-none-match'] !== undefined)
    return
  throw invalidArgument(
    'If-Unmodified-Since is not supported, because keys have no modification time',
    'Use If-Match with the ETag.',
  )
}

/** Throws INVALID_ARGUMENT when a request carries conditions that `what` cannot keep. */
export function refuseConditions(exchange: Exchange, what: string): void {
  refuseDates(exchange)
  if (exchange.requestHeaders['if-match'] !== undefined || exchange.requestHeaders['if-none-match'] !== undefined) {
    throw invalidArgument(`${what} does not support If-Match or If-None-Match`)
  }
}

/**
 * Whether the list of entity tags of a condition on a read names this revision; `*` names every one. `If-Match` compares strongly, `If-None-Match` weakly: there a
 * weakened tag is as good.
 */
export function names(list: string, revision: number, comparison: 'strong' | 'weak'): boolean {
  if (list.trim() === '*') return true
  return list.split(',').some((part) => {
    const tag = part.trim()
    return revisionOf(comparison === 'weak' && tag.startsWith(WEAK) ? tag.slice(WEAK.length) : tag) === revision
  })
}

export function entityTag(revision: number): string {
  return `"${revision}"`
}

/** The revision that a strong tag names. */
function revisionOf(tag: string): number | undefined {
  const revision = Number(REVISION_TAG.exec(tag)?.[1] ?? Number.NaN)
  return Number.isSafeInteger(revision) ? revision : undefined
}

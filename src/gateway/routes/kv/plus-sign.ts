/**
 * Guards against an ambiguous `+` in the key bounds of a query. The API reads it as a literal plus, and existing
 * callers rely on that, but form encoders such as `URLSearchParams` produce it for a space.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { Query } from '../../http/query.ts'

const BOUNDS = ['key', 'prefix', 'start', 'end']
const HINT = 'Encode a space as %20 and a plus as %2B.'

/** If a key bound has an unescaped `+`, adds a warning header and returns the query as a form decoder would read it. */
export function warnOfPlus(exchange: Exchange): Query | undefined {
  const { query } = exchange
  const spaced = query.withPlusAsSpace()
  const names = BOUNDS.filter((name) => query.bytes(name) !== spaced.bytes(name))
  if (names.length === 0) return undefined
  exchange.header('Flotilla-Warning', `"+" in ${names.join(' and ')} is read as a literal plus. ${HINT}`)
  return spaced
}

/** Rejects a range delete if its bounds, read with spaces, match any key. */
export async function rejectAmbiguousDelete(exchange: Exchange, start: Key, end: Key | undefined): Promise<void> {
  // The check must not reveal keys outside the token's prefixes.
  if (exchange.grant?.coversRange(start, end) === false) return
  for (let next: Key | undefined = start; next !== undefined && (end === undefined || next < end);) {
    const page = await exchange.services.router.scan(
      { start: next, end, reverse: false, keysOnly: true, itemsMax: 1, consistency: 'linearizable' },
      { timeoutMs: exchange.remainingMs, signal: exchange.signal },
    )
    if (page.items.length > 0)
      throw invalidArgument('the range is ambiguous: it contains "+", and keys match if that is read as a space', HINT)
    next = page.next
  }
}

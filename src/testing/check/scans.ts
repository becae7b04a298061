/**
 * Checks that scan pages are ordered, within range and free of duplicates. For completeness, each page is converted to
 * one read per key and checked for linearizability.
 */
import type { Operation, ScanPage } from './history.ts'
import { PASSED, type Verdict, violation } from './verdict.ts'

/** Checks the structure of a page. */
export function checkPage(page: ScanPage): Verdict {
  const { items, reverse, start, end, next, itemsMax } = page
  const problem = (description: string): Verdict =>
    violation(
      `scan by ${page.client} at ${page.calledMs} from ${JSON.stringify(start)} to ${JSON.stringify(end)}: ${description}`,
    )
  if (items.length > itemsMax) return problem(`${items.length} items although ${itemsMax} were the most`)
  for (const [position, { key }] of items.entries()) {
    if (key < start || (end !== undefined && key >= end)) return problem(`${JSON.stringify(key)} lies outside`)
    const before = items[position - 1]?.key
    if (before !== undefined && before === key) return problem(`${JSON.stringify(key)} comes twice`)
    if (before !== undefined && before < key === reverse)
      return problem(`${JSON.stringify(key)} comes after ${JSON.stringify(before)}`)
    if (next !== undefined && (reverse ? key < next : key >= next))
      return problem(`${JSON.stringify(key)} belongs to the next page, which begins at ${JSON.stringify(next)}`)
  }
  if (next !== undefined && (next < start || (end !== undefined && next > end)))
    return problem(`the next page begins outside, at ${JSON.stringify(next)}`)
  return PASSED
}

/** Converts a page to reads of the history's `keys`. `slackMs` is added to a stale page's bound. */
export function readsOfPage(page: ScanPage, keys: Iterable<string>, slackMs = 0): Operation[] {
  const { client, reverse, next, returnedMs, stalenessMs } = page
  const calledMs = page.calledMs - (stalenessMs > 0 ? stalenessMs + slackMs : 0)
  const start = reverse ? (next ?? page.start) : page.start
  const end = reverse ? page.end : (next ?? page.end)
  const reads: Operation[] = []
  const common = { client, action: { kind: 'get' }, calledMs, returnedMs } as const
  const present = new Set<string>()
  for (const { key, value, revision } of page.items) {
    present.add(key)
    const outcome =
      value === undefined
        ? ({ kind: 'listed', revision } as const)
        : ({ kind: 'read', found: { value, revision } } as const)
    reads.push({ ...common, key, outcome })
  }
  for (const key of keys) {
    if (present.has(key) || key < start || (end !== undefined && key >= end)) continue
    reads.push({ ...common, key, outcome: { kind: 'read', found: undefined } })
  }
  return reads
}

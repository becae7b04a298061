/** Finds the leaves of a schema's output that may come from the clock, which need not advance between two validations. */
import { fromTree, isBranch, type Tree, typeOf } from './value-tree.ts'

/** Unix time in seconds or a finer unit. */
const UNIX_TIME = /(?<![\d.a-f])(\d{10})(\d{3}){0,3}(?![\da-f])/i
/** A date, a time of day or a year, but no piece of a UUID. */
const CALENDAR_TIME = /\d{4}-\d\d-\d\d|\d:\d\d|(?<![\d.a-f])20[2-9]\d(\d\d){0,5}(?![\da-f]|-[\da-f]{4})/i
const TEXT_CHARS_MAX = 256
/** A number counts as a time only this near to the present, and unless it is as round as a limit. */
const NEAR_SECONDS = 10 * 365 * 86_400
const ROUND_SECONDS = 10_000_000

/**
 * Returns the leaves that look like times, except those that `input` explains because it has the same time, in any
 * spelling, at least as often.
 */
export function clockReadings(input: Tree, output: Tree): ReadonlySet<Tree> {
  const now = new Date()
  const timesIn = (tree: Tree, found = new Map<unknown, Tree[]>()): Map<unknown, Tree[]> => {
    if (isBranch(tree)) for (const field of Object.values(tree)) timesIn(field, found)
    else {
      const time = timeOf(tree, now)
      if (time !== undefined) found.getOrInsert(time, []).push(tree)
    }
    return found
  }
  const returned = timesIn(output)
  const given = returned.size === 0 ? returned : timesIn(input)
  return new Set(returned.entries().flatMap(([time, all]) => (all.length > (given.get(time)?.length ?? 0) ? all : [])))
}

/** Returns the Unix time in seconds, or the text if that cannot be parsed. */
function timeOf(leaf: Tree, now: Date): number | string | undefined {
  if (typeOf(leaf) === 'Date') return Math.floor(Number(fromTree(leaf)) / 1_000)
  const text = String(fromTree(leaf)).trim()
  if (text.length > TEXT_CHARS_MAX) return undefined
  const seconds = Number(UNIX_TIME.exec(text)?.[1])
  if (Math.abs(seconds - now.getTime() / 1_000) < NEAR_SECONDS && seconds % ROUND_SECONDS !== 0) return seconds
  if (typeof leaf === 'number')
    return text.startsWith(String(now.getFullYear())) && CALENDAR_TIME.test(text) ? text : undefined
  return CALENDAR_TIME.test(text) ? Math.floor(Date.parse(text) / 1_000) || text : undefined
}

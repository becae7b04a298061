/** Finds the leaves of a schema's output that may come from the clock, which need not advance between two validations. */
import { fromTree, isBranch, type Tree, typeOf } from './value-tree.ts'

/** Unix time in seconds or a finer unit. */
const UNIX_TIME = /(?<![\d.a-f])(\d{10})(\d{3}){0,3}(?![\da-f])/i
const DATE_TIME = /\d{4}-\d\d-\d\d([T ]\d\d:[\d:.]+(Z|[+-]\d\d:\d\d)?)?|\w{3}, \d\d \w{3} \d{4} [\d:]+ GMT/
/** A time of day, or a year with any further digits, but no piece of a UUID. */
const OTHER_TIME = /\d+:\d\d[\d:]*|(?<![\d.a-f])20[2-9]\d(\d\d){0,5}(?![\da-f]|-[\da-f]{4})/i
const TEXT_CHARS_MAX = 256
/** A number counts as a time only this near to the present, and unless it is as round as a limit. */
const NEAR_SECONDS = 10 * 365 * 86_400
const ROUND_SECONDS = 10_000_000
/** A given time or day this near to the present may equal a generated one by chance. */
const CURRENT_SECONDS = { time: 60, day: 2 * 86_400 }

export interface ClockReadings {
  /** Times that the input lacks in every spelling. */
  readonly likely: ReadonlySet<Tree>
  /** Current times that the input also has, and numbers that begin with the year. */
  readonly possible: ReadonlySet<Tree>
}

export function clockReadings(input: Tree, output: Tree): ClockReadings {
  const now = new Date()
  const timesIn = (tree: Tree, found = new Map<number | string, Tree[]>()): Map<number | string, Tree[]> => {
    if (isBranch(tree)) for (const field of Object.values(tree)) timesIn(field, found)
    else {
      const time = timeOf(tree, now)
      if (time !== undefined) found.getOrInsert(time, []).push(tree)
    }
    return found
  }
  const returned = timesIn(output)
  const given = returned.size === 0 ? returned : timesIn(input)
  const [likely, possible] = [new Set<Tree>(), new Set<Tree>()]
  for (const [time, leaves] of returned) {
    const distance = typeof time === 'string' ? undefined : Math.abs(time - now.getTime() / 1_000)
    const count = given.get(time)?.length ?? 0
    const isNew = count === 0 || (distance !== undefined && distance < CURRENT_SECONDS.time && leaves.length > count)
    for (const leaf of leaves)
      if (isNew && !(typeof leaf === 'number' && typeof time === 'string')) likely.add(leaf)
      else if ((distance ?? 0) < CURRENT_SECONDS.day) possible.add(leaf)
  }
  return { likely, possible }
}

/** Returns the Unix time in seconds, or the digits that look like another kind of time. */
function timeOf(leaf: Tree, now: Date): number | string | undefined {
  if (typeOf(leaf) === 'Date') return Math.floor(Number(fromTree(leaf)) / 1_000)
  const text = String(fromTree(leaf))
  if (text.length > TEXT_CHARS_MAX) return undefined
  const seconds = Number(UNIX_TIME.exec(text)?.[1])
  if (Math.abs(seconds - now.getTime() / 1_000) < NEAR_SECONDS && seconds % ROUND_SECONDS !== 0) return seconds
  if (typeof leaf === 'number' && !text.startsWith(String(now.getFullYear()))) return undefined
  return Math.floor(Date.parse(DATE_TIME.exec(text)?.[0] ?? '') / 1_000) || OTHER_TIME.exec(text)?.[0]
}

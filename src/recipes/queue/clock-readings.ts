/** Finds the leaves of a schema's output that may come from the clock, which need not advance between two validations. */
import { fromTree, isBranch, type Tree, typeOf } from './value-tree.ts'

/** Unix time in seconds or a finer unit. */
const UNIX_TIME = /(?<![\d.a-f])(\d{10})(\d{3})?(\d{3}){0,2}(?![\da-f])/i
const DATE_TIME = /\d{4}-\d\d-\d\d([T ]\d\d:[\d:.]+(Z|[+-]\d\d:\d\d)?)?|\w{3}, \d\d \w{3} \d{4} [\d:]+ GMT/
/** A time of day, or a year with any further digits, but no piece of a UUID. */
const OTHER_TIME = /\d+:\d\d[\d:]*|(?<![\d.a-f])20[2-9]\d(\d\d){0,5}(?![\da-f]|-[\da-f]{4})/i
const TEXT_CHARS_MAX = 256
/** A number counts as a time only this near to the present, and unless it is as round as a limit. */
const NEAR_SECONDS = 11 * 365 * 86_400
const ROUND_SECONDS = 10_000_000
/** A given second or day this near to the present may equal a generated one by chance. */
const CURRENT_MS = { second: 60_000, day: 2 * 86_400_000 }

export interface ClockReadings {
  /** Times that the input lacks in every spelling. */
  readonly likely: ReadonlySet<Tree>
  /** Whole seconds of the present that the input also has. */
  readonly coincident: ReadonlySet<Tree>
  /** Other recent times that the input also has, and numbers that begin with the year. */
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
  const given = new Set(returned.size === 0 ? [] : timesIn(input).keys())
  for (const time of [...given]) if (typeof time === 'number') given.add(time - (time % 1_000))
  const readings = { likely: new Set<Tree>(), coincident: new Set<Tree>(), possible: new Set<Tree>() }
  const kindOf = (time: number | string, leaf: Tree): keyof ClockReadings | undefined => {
    if (typeof time === 'string') return given.has(time) || typeof leaf === 'number' ? 'possible' : 'likely'
    if (!given.has(time)) return 'likely'
    const distanceMs = time % 1_000 === 0 ? Math.abs(time - now.getTime()) : Number.POSITIVE_INFINITY
    if (distanceMs < CURRENT_MS.second) return 'coincident'
    return distanceMs < CURRENT_MS.day ? 'possible' : undefined
  }
  for (const [time, leaves] of returned)
    for (const leaf of leaves) {
      const kind = kindOf(time, leaf)
      if (kind !== undefined) readings[kind].add(leaf)
    }
  return readings
}

export function isSameSecond(one: Tree | undefined, other: Tree): boolean {
  const [first, second] = [one ?? null, other].map((tree) => (isBranch(tree) ? undefined : timeOf(tree, new Date())))
  return Math.floor(Number(first) / 1_000) === Math.floor(Number(second) / 1_000)
}

/** Returns the Unix time in milliseconds, or the digits that look like another kind of time. */
function timeOf(leaf: Tree, now: Date): number | string | undefined {
  if (typeOf(leaf) === 'Date') return Number(fromTree(leaf))
  const text = String(fromTree(leaf))
  if (text.length > TEXT_CHARS_MAX) return undefined
  const [, digits, ms = 0] = UNIX_TIME.exec(text) ?? []
  const seconds = Number(digits)
  if (Math.abs(seconds - now.getTime() / 1_000) < NEAR_SECONDS && seconds % ROUND_SECONDS !== 0)
    return typeof leaf === 'number' && leaf < seconds + 1 && leaf > 0
      ? Math.trunc(1_000 * leaf)
      : 1_000 * seconds + Number(ms)
  if (typeof leaf === 'number' && !text.startsWith(String(now.getFullYear()))) return undefined
  return Date.parse(DATE_TIME.exec(text)?.[0] ?? '') || OTHER_TIME.exec(text)?.[0]
}

/** Shortens shard boundaries to the part in which they differ from their neighbours. */

/** A narrow tile shows about this many characters, so neighbours that share them look alike. */
const VISIBLE_CHARS = 4
/** A label starts up to this many characters early if a word or number begins there. */
const CONTEXT_CHARS = 2
/** An escape counts as one character, so that it is never cut. */
const CHARACTER = /\\x[0-9a-f]{2}|\\u\{[0-9a-f]+\}|./gsu
const SEPARATOR = /^[/:._|# -]$/

type Characters = readonly string[]

/** `bounds` are display texts in key order. Adjacent ones with a common prefix have it replaced by an ellipsis. */
export function boundLabels(bounds: readonly string[]): string[] {
  return labelsFrom(
    bounds.map((bound) => bound.match(CHARACTER) ?? []),
    0,
  )
}

/** All of `bounds` share their first `offset` characters. */
function labelsFrom(bounds: readonly Characters[], offset: number): string[] {
  const runs: Characters[][] = []
  for (const bound of bounds) {
    const run = runs.at(-1)
    if (run !== undefined && sharedLength(run[0] ?? [], bound) >= offset + VISIBLE_CHARS) run.push(bound)
    else runs.push([bound])
  }
  return runs.flatMap((run) => {
    const [first = []] = run
    if (run.length === 1) return label(first, offset)
    return labelsFrom(run, Math.min(...run.map((bound) => sharedLength(first, bound))))
  })
}

function label(bound: Characters, offset: number): string {
  // A boundary that is itself the common prefix has no other part.
  if (offset === 0 || offset >= bound.length) return bound.join('')
  const isSeparator = bound.slice(0, offset).map((character) => SEPARATOR.test(character))
  const separator = isSeparator.lastIndexOf(true)
  const start = offset - (separator + 1) <= CONTEXT_CHARS ? separator + 1 : offset
  return `…${bound.slice(start).join('')}`
}

function sharedLength(a: Characters, b: Characters): number {
  const difference = a.findIndex((character, i) => character !== b[i])
  return difference < 0 ? a.length : difference
}

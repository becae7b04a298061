/** Formats lists in findings, which stay short however large the cluster is. */
const NAMED_MAX = 8

export function listed(names: readonly string[]): string {
  const shown = names.slice(0, NAMED_MAX)
  const rest = names.length - shown.length
  if (rest > 0) return `${shown.join(', ')} and ${rest} more`
  return shown.length < 2 ? shown.join() : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}`
}

/** `2-9, 12`. */
export function ranges(ids: readonly number[]): string {
  const runs: { readonly first: number; last: number }[] = []
  for (const id of [...ids].sort((left, right) => left - right)) {
    const run = runs.at(-1)
    if (run !== undefined && run.last + 1 === id) run.last = id
    else runs.push({ first: id, last: id })
  }
  const shown = runs.slice(0, NAMED_MAX).map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`))
  return runs.length > shown.length ? `${shown.join(', ')} and more` : shown.join(', ')
}

/** Merges newest-first lists from several stores. Preserves each store's order, even if its clock jumped. */
interface Dated {
  /** ISO 8601. */
  readonly ts: string
}

export function newestFirst<Item extends Dated>(lists: readonly (readonly Item[])[], limit: number): Item[] {
  const rest = lists.filter((list) => list.length > 0).map((list) => ({ list, at: 0, ms: timeOf(list, 0) }))
  const merged: Item[] = []
  while (merged.length < limit && rest.length > 0) {
    const next = rest.reduce((latest, each) => (each.ms > latest.ms ? each : latest))
    merged.push(next.list[next.at] as Item)
    next.at++
    if (next.at === next.list.length) rest.splice(rest.indexOf(next), 1)
    else next.ms = timeOf(next.list, next.at)
  }
  return merged
}

function timeOf(list: readonly Dated[], at: number): number {
  return Date.parse(list[at]?.ts ?? '')
}

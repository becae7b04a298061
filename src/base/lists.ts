/** Array operations for hot paths, where the usual ones cost more than the work itself. */

/** The list of nothing, for those who would otherwise allocate one with every request. Not frozen: a frozen array has another shape than the lists beside it. */
export const NONE: readonly never[] = []

/** Takes off what lies behind `length`. V8 pops in place, and leaves its compiled code for each `list.length = length`, which takes longer than all that is popped on a hot path. */
export function shorten(list: unknown[], length: number): void {
  while (list.length > length) list.pop()
}

/**
 * The list with one more item: the same array or a new one, so the caller keeps the result. The first `push` makes V8 reserve room for 17 items, and most lists of a request
 * have one or two.
 */
export function appended<Item>(list: Item[], item: Item): Item[] {
  if (list.length === 0) return [item]
  if (list.length === 1) return [list[0] as Item, item]
  list.push(item)
  return list
}

/** `splice` without the array that it returns. */
export function removeAt(list: unknown[], position: number): void {
  for (let i = position + 1; i < list.length; i++) list[i - 1] = list[i]
  list.pop()
}

/** Sorts in place by a text of each item, unless that is the order already: `sort` allocates a kilobyte however short the list is. */
export function sortBy<Item>(list: Item[], textOf: (item: Item) => string): Item[] {
  for (let i = 1; i < list.length; i++) {
    if (textOf(list[i - 1] as Item) <= textOf(list[i] as Item)) continue
    return list.sort((one, other) => (textOf(one) < textOf(other) ? -1 : textOf(one) > textOf(other) ? 1 : 0))
  }
  return list
}

/** The audit log's rule of eviction. */

/**
 * Orders the items so that the class that takes the most space loses its oldest first. Routine items therefore displace
 * only their like. `items` are newest first.
 */
export function evictionOrder<Item>(
  items: readonly Item[],
  classOf: (item: Item) => string,
  bytesOf: (item: Item) => number,
): Item[] {
  const used = new Map<string, number>()
  const ranked = items.map((item) => {
    const name = classOf(item)
    const newerBytes = used.get(name) ?? 0
    used.set(name, newerBytes + bytesOf(item))
    return { item, newerBytes }
  })
  return ranked
    .sort((a, b) => a.newerBytes - b.newerBytes)
    .map(({ item }) => item)
    .reverse()
}

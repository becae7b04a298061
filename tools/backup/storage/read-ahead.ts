/** Overlaps the requests for many small files, whose time is dominated by the latency of an object store. */

const REQUESTS_MAX = 8

/** Yields the results in the order of the items, and holds at most `REQUESTS_MAX` of them. */
export async function* readAhead<Item, Result>(
  items: readonly Item[],
  request: (item: Item) => Promise<Result>,
): AsyncGenerator<Result> {
  for (let start = 0; start < items.length; start += REQUESTS_MAX)
    yield* await Promise.all(items.slice(start, start + REQUESTS_MAX).map(request))
}

export async function requestAll<Item, Result>(
  items: readonly Item[],
  request: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for await (const result of readAhead(items, request)) results.push(result)
  return results
}

/** Console routes. They are in the URL fragment, so that keys in links never reach a server log. */

export interface Route {
  /** The first path segment. Empty for the overview. */
  readonly view: string
  /** The id of a shard, store or operator. */
  readonly item: string
  readonly query: URLSearchParams
}

export function routeOf(hash: string): Route {
  const [path = '', query = ''] = hash.replace(/^#\/?/, '').split('?', 2)
  const [view = '', item = ''] = path.split('/', 2)
  return { view, item: decoded(item), query: new URLSearchParams(query) }
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    // A malformed escape. The view will report that the item does not exist.
    return text
  }
}

/** Omits empty and undefined parameters. */
export function link(view: string, item = '', query: Readonly<Record<string, string | undefined>> = {}): string {
  const parameters = new URLSearchParams()
  for (const [name, value] of Object.entries(query))
    if (value !== undefined && value !== '') parameters.set(name, value)
  const path = item === '' ? `#/${view}` : `#/${view}/${encodeURIComponent(item)}`
  const text = parameters.toString()
  return text === '' ? path : `${path}?${text}`
}

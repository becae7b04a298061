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

/** Changes the URL without reopening the view. Only `advance` adds an entry to the browser's history. */
interface Address {
  rename(link: string): void
  advance(link: string): void
}

type Changes = Readonly<Record<string, string | undefined>>

/** The state of a page that its link holds, so that it survives a reload and a return from another page. */
export class Place {
  readonly #route: Route
  readonly #address: Address
  #query: Changes

  constructor(route: Route, address: Address) {
    this.#route = route
    this.#address = address
    this.#query = Object.fromEntries(route.query)
  }

  get(name: string): string | undefined {
    return this.#query[name]
  }

  /** Changes the given parameters, and removes those that are undefined. */
  set(changes: Changes): void {
    this.#address.rename(this.#linkWith(changes))
  }

  /** Like `set`, for a change that shows other rows. Back undoes it. */
  go(changes: Changes): void {
    this.#address.advance(this.#linkWith(changes))
  }

  #linkWith(changes: Changes): string {
    this.#query = { ...this.#query, ...changes }
    return link(this.#route.view, this.#route.item, this.#query)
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

/** The raw keys of a prefix, with previews. Values can be large, so a refresh reads them only if the page has changed. */
import { type Client, whole } from '../../api/client.ts'
import { readData, type Staleness } from '../../api/reads.ts'
import type { Entry } from '../../api/shapes.ts'
import { type Child, h } from '../../dom/node.ts'
import { staleNotice } from '../components.ts'
import { compareKeys, documentBytes, keyText, percentText, utf8Bytes } from './keys.ts'
import { CursorPages, type Host, keyRows, type LinkQuery, type Listing } from './listing.ts'
import { previewOf } from './value-text.ts'

const PAGE_KEYS = 50

interface KeyPage {
  readonly items: readonly (Entry & { readonly preview?: string | undefined })[]
  readonly next: string | null
  readonly old: Staleness | undefined
}

export class KeyList implements Listing {
  readonly #host: Host
  readonly #pages: CursorPages<KeyPage>
  #previews = new Map<string, string>()

  constructor(host: Host) {
    this.#host = host
    const path = [
      `kv?limit=${PAGE_KEYS}&keys_only=true`,
      host.isReversed && 'reverse=true',
      host.prefix !== '' && `prefix=${percentText(utf8Bytes(host.prefix))}`,
    ]
      .filter(Boolean)
      .join('&')
    const read = (cursor?: string) => this.#read(cursor ? `${path}&cursor=${encodeURIComponent(cursor)}` : path)
    this.#pages = new CursorPages(host, { name: path, read }, host.query.get('pages'))
  }

  get place(): LinkQuery {
    return { pages: this.#pages.trail }
  }

  refresh(isAfterWrite?: boolean): Promise<void> {
    return this.#pages.refresh(isAfterWrite)
  }

  render(): Child {
    return this.#pages.render(({ items, old }) => [
      old !== undefined && staleNotice(old),
      items.length === 0 && h('p.empty', 'No matching keys.'),
      keyRows(
        this.#host,
        items.map(({ key, keyEncoding, revision, preview }) => {
          const bytes = documentBytes(key, keyEncoding)
          return { key: bytes, name: keyText(bytes), preview, title: `Revision ${revision}` }
        }),
      ),
    ])
  }

  async #read(path: string): Promise<KeyPage> {
    const page = await readKeyPage(this.#host.context.client, path)
    // Previews are optional. Skip them during an outage, and try again at the next refresh after a failure.
    if (page.old === undefined && !page.items.every((item) => this.#previews.has(versionOf(item))))
      await this.#loadPreviews(page.items).catch(() => {})
    return { ...page, items: page.items.map((item) => ({ ...item, preview: this.#previews.get(versionOf(item)) })) }
  }

  async #loadPreviews(items: readonly Entry[]): Promise<void> {
    const keys = items.map(({ key, keyEncoding }) => documentBytes(key, keyEncoding)).sort(compareKeys)
    const [first, last] = [keys[0], keys.at(-1)]
    if (first === undefined || last === undefined) return
    const path = `kv?start=${percentText(first)}&end=${percentText(last)}%00`
    const page = await readKeyPage(this.#host.context.client, path)
    this.#previews = new Map(page.items.map((item) => [versionOf(item), previewOf(item.value ?? '', item.encoding)]))
  }
}

async function readKeyPage(client: Client, path: string): Promise<KeyPage> {
  const { answer, old } = await readData(client, path)
  return { ...(await whole(answer.json() as Promise<Omit<KeyPage, 'old'>>)), old }
}

function versionOf({ key, keyEncoding, revision }: Entry): string {
  return JSON.stringify([key, keyEncoding, revision])
}

/** The raw keys of a prefix, with previews. Values can be large, so each revision is read once. */
import { asFailure, type Client, whole } from '../../api/client.ts'
import { readData, type Staleness } from '../../api/reads.ts'
import type { Entry } from '../../api/shapes.ts'
import { type Child, h } from '../../dom/node.ts'
import { staleNotice } from '../components.ts'
import { compareKeys, documentBytes, keyText, percentText, utf8Bytes } from './keys.ts'
import { CursorPages, type Host, keyRows, type LinkQuery, type Listing } from './listing.ts'
import { previewOf } from './value-text.ts'

const PAGE_KEYS = 50
/** Reading a known value of this length again costs less than the request that would skip it. */
const SMALL_CHARS = 4_096
/** The list waits this long for its previews. Later ones appear as they arrive. */
const PREVIEW_WAIT_MS = 300

interface Preview {
  readonly revision: number
  readonly text: string
  readonly isSmall: boolean
}

interface KeyPage {
  readonly items: readonly Entry[]
  readonly next: string | null
  readonly old: Staleness | undefined
}

export class KeyList implements Listing {
  readonly #host: Host
  readonly #pages: CursorPages<KeyPage>
  /** By percent-encoded key. */
  #previews = new Map<string, Preview>()
  /** The keys of the latest page, in ascending order. */
  #listed: readonly Entry[] = []
  #loading: Promise<void> | undefined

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
        items.map(({ key, keyEncoding, revision }) => {
          const bytes = documentBytes(key, keyEncoding)
          const preview = this.#previews.get(percentText(bytes))?.text
          return { key: bytes, name: keyText(bytes), preview, title: `Revision ${revision}` }
        }),
      ),
    ])
  }

  async #read(path: string): Promise<KeyPage> {
    const page = await readKeyPage(this.#host.context.client, path)
    // Previews are optional. Skip them during an outage, and try again at the next refresh after a failure.
    if (page.old !== undefined) return page
    this.#listed = page.items.toSorted((one, other) => compareKeys(keyOf(one), keyOf(other)))
    this.#loading ??= this.#loadPreviews()
      .catch((error: unknown) => void asFailure(error))
      .finally(() => {
        this.#loading = undefined
      })
    const waited = new Promise<void>((resolve) => this.#host.context.world.after(PREVIEW_WAIT_MS, resolve))
    await Promise.race([this.#loading, waited])
    return page
  }

  /** A response ends after about 4 MiB, so a page can take several. */
  async #loadPreviews(): Promise<void> {
    const { client, redraw } = this.#host.context
    // A value that changes or is deleted meanwhile waits for the next refresh.
    const asked = new Set<string>()
    for (let run = this.#nextRun(asked); run.length > 0; run = this.#nextRun(asked)) {
      const page = await readKeyPage(client, `kv?start=${run[0]}&end=${run.at(-1)}%00`)
      for (const item of page.items) {
        const { value = '', encoding, revision } = item
        this.#previews.set(idOf(item), {
          revision,
          text: previewOf(value, encoding),
          isSmall: value.length <= SMALL_CHARS,
        })
      }
      const answered = page.next === null ? run : [...run.slice(0, 1), ...page.items.map(idOf)]
      for (const id of answered) asked.add(id)
      redraw()
    }
    const listed = new Set(this.#listed.map(idOf))
    // The previous page stays on display until this one replaces it.
    if (this.#previews.size > 2 * PAGE_KEYS)
      this.#previews = new Map([...this.#previews].filter(([id]) => listed.has(id)))
  }

  /** The first keys that lack a current preview, up to the next large value that has one. */
  #nextRun(asked: ReadonlySet<string>): string[] {
    const run: string[] = []
    for (const item of this.#listed) {
      const id = idOf(item)
      const known = this.#previews.get(id)
      if (known?.revision !== item.revision && !asked.has(id)) run.push(id)
      else if (run.length > 0 && known?.isSmall === false) break
    }
    return run
  }
}

async function readKeyPage(client: Client, path: string): Promise<KeyPage> {
  const { answer, old } = await readData(client, path)
  return { ...(await whole(answer.json() as Promise<Omit<KeyPage, 'old'>>)), old }
}

function keyOf({ key, keyEncoding }: Entry): Uint8Array {
  return documentBytes(key, keyEncoding)
}

function idOf(entry: Entry): string {
  return percentText(keyOf(entry))
}

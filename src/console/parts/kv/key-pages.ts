/**
 * Loads pages of keys with value previews. Values can be large, so a refresh reads them only if the page has changed.
 */
import { type Client, whole } from '../../api/client.ts'
import { readData, type Staleness } from '../../api/reads.ts'
import type { Entry } from '../../api/shapes.ts'
import { bytes } from '../format.ts'
import { compareKeys, documentBytes, percentText, visible } from './keys.ts'

export interface KeyPage {
  readonly items: readonly (Entry & { readonly preview?: string | undefined })[]
  readonly next: string | null
  readonly old: Staleness | undefined
}

const PREVIEW_CHARS = 80

export class KeyPages {
  readonly #client: Client
  #versions = ''
  #previews = new Map<string, string>()

  constructor(client: Client) {
    this.#client = client
  }

  async load(path: string): Promise<KeyPage> {
    const page = await readKeyPage(this.#client, `${path}&keys_only=true`)
    const versions = page.items.map(versionOf).join()
    // Previews are optional. Skip them during an outage, and try again at the next refresh after a failure.
    if (versions !== this.#versions && page.old === undefined)
      await this.#loadPreviews(page.items, versions).catch(() => {})
    return { ...page, items: page.items.map((item) => ({ ...item, preview: this.#previews.get(versionOf(item)) })) }
  }

  async #loadPreviews(items: readonly Entry[], versions: string): Promise<void> {
    const keys = items.map(({ key, keyEncoding }) => documentBytes(key, keyEncoding)).sort(compareKeys)
    const [first, last] = [keys[0], keys.at(-1)]
    if (first === undefined || last === undefined) return
    const page = await readKeyPage(this.#client, `kv?start=${percentText(first)}&end=${percentText(last)}%00`)
    this.#previews = new Map(page.items.map((item) => [versionOf(item), previewOf(item)]))
    this.#versions = versions
  }
}

export async function readKeyPage(client: Client, path: string): Promise<KeyPage> {
  const { answer, old } = await readData(client, path)
  return { ...(await whole(answer.json() as Promise<Omit<KeyPage, 'old'>>)), old }
}

function versionOf({ key, keyEncoding, revision }: Entry): string {
  return JSON.stringify([key, keyEncoding, revision])
}

function previewOf({ value = '', encoding }: Entry): string {
  return encoding === 'base64' ? `binary, ${bytes(atob(value).length)}` : visible(value.slice(0, PREVIEW_CHARS))
}

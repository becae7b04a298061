/** Finds the collection that a key belongs to, by the format in `docs/internals/collections.md`. */
import { asFailure, type Client, whole } from '../../api/client.ts'
import { readData } from '../../api/reads.ts'
import type { Entry } from '../../api/shapes.ts'
import { byteString, percentText, utf8Text } from './keys.ts'

export interface RecordName {
  /** Includes any namespace. */
  readonly collection: Uint8Array
  readonly id: string
}

export type Owner =
  | ({ readonly kind: 'record' } & RecordName)
  /** The definition, an index entry or the progress of a build. */
  | { readonly kind: 'index'; readonly collection: Uint8Array }
  /** The token does not cover the definition that would tell. */
  | { readonly kind: 'unknown'; readonly collection: Uint8Array }

/** The owners that a key would have if their collections existed, outermost first. */
export function possibleOwners(key: Uint8Array): Owner[] {
  return [...byteString(key).matchAll(/(?<=[^/])\/(?=(id|_ix)\/)/g)].flatMap(({ 1: part, index }): Owner[] => {
    const collection = key.subarray(0, index)
    if (part === '_ix') return [{ kind: 'index', collection }]
    const id = utf8Text(key.subarray(index + '/id/'.length))
    return id ? [{ kind: 'record', collection, id }] : []
  })
}

/** Returns undefined for a plain key. Rejects with Failure if a definition is unavailable. */
export async function ownerOf(client: Client, key: Uint8Array): Promise<Owner | undefined> {
  let unknown: Owner | undefined
  for (const owner of possibleOwners(key)) {
    try {
      if ((await fetchDefinition(client, owner.collection)) !== undefined) return owner
    } catch (error) {
      if (asFailure(error).status !== 403) throw error
      unknown = { kind: 'unknown', collection: owner.collection }
    }
  }
  return unknown
}

/** Returns the text of a collection's definition, or undefined if there is no such collection. */
export async function fetchDefinition(client: Client, collection: Uint8Array): Promise<string | undefined> {
  // Absence is the usual case. A browser would log each 404 of a get as an error.
  const key = `${percentText(collection)}%2F_ix%2Fdefinition`
  const { answer, old } = await readData(client, `kv?start=${key}&end=${key}%00`)
  const { items } = await whole(answer.json() as Promise<{ readonly items: readonly Entry[] }>)
  // A replica may not have received a new definition.
  if (items.length === 0 && old !== undefined) throw old.failure
  return items[0]?.value
}

/**
 * Splits the raw request target. It does not resolve dot segments, merge slashes or decode, so that keys that look like
 * paths are preserved.
 */
import type { Key } from '../../../shard-map/index.ts'
import { base64UrlDecode, percentDecode } from '../encoding/percent.ts'

/** Everything but single keys is routed by Hono; a key has a path of its own that cannot be mistaken for another. */
export type Target =
  | {
      readonly kind: 'key'
      readonly encoding: 'percent' | 'base64url'
      readonly encodedKey: string
      readonly query: string
    }
  | { readonly kind: 'path'; readonly path: string; readonly query: string }

const KEY_PREFIX = '/kv/'
const KEY64_PREFIX = '/kv64/'

/**
 * Takes origin-form and absolute-form (RFC 9112 section 3.2); of the latter the authority is dropped. `*` stays a path
 * of its own.
 */
export function parseTarget(url: string): Target {
  const origin = url.charCodeAt(0) === 0x2f ? url : originForm(url)
  const mark = origin.indexOf('?')
  const path = mark < 0 ? origin : origin.slice(0, mark)
  const query = mark < 0 ? '' : origin.slice(mark + 1)
  if (path.startsWith(KEY_PREFIX)) {
    return { kind: 'key', encoding: 'percent', encodedKey: path.slice(KEY_PREFIX.length), query }
  }
  if (path.startsWith(KEY64_PREFIX)) {
    return { kind: 'key', encoding: 'base64url', encodedKey: path.slice(KEY64_PREFIX.length), query }
  }
  return { kind: 'path', path, query }
}

/** Returns undefined if the target has no key, or a malformed one. */
export function keyOfTarget(target: Target): Key | undefined {
  if (target.kind !== 'key') return undefined
  return target.encoding === 'percent' ? percentDecode(target.encodedKey) : base64UrlDecode(target.encodedKey)
}

function originForm(url: string): string {
  const scheme = /^https?:\/\/[^/?]*/i.exec(url)
  if (scheme === null) return url
  const rest = url.slice(scheme[0].length)
  return rest.startsWith('/') ? rest : `/${rest}`
}

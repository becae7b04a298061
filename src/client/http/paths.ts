/** Encodes keys and ranges in request paths. */
import type { Key } from '../../../shard-map/index.ts'
import { bytesToLatin1, latin1ToBytes, prefixEnd } from '../../base/index.ts'

/** Uses base64url, because HTTP libraries normalise path segments such as `..`. */
export function keyPath(key: Key): string {
  return `/kv64/${btoa(key).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`
}

/** Uses the shortest form, because servers limit the length of a request head. */
export function rangeQuery(start: Key, end: Key | undefined): string {
  if (end === undefined) return `start=${percent(start)}`
  const afterPrefix = prefixEnd(latin1ToBytes(start))
  if (afterPrefix !== undefined && bytesToLatin1(afterPrefix) === end) return `prefix=${percent(start)}`
  return `start=${percent(start)}&end=${percent(end)}`
}

export function percent(key: Key): string {
  return key.replace(/[^\w~-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`)
}

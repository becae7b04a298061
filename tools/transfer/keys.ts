/** Which keys a mirror is about. Keys are Latin-1 text of their bytes here, which sorts as they do; documents have them as gateways write them. */
import type { Key } from '../../shard-map/index.ts'
import { bytesToLatin1, LIMITS, latin1ToBytes, prefixEnd } from '../../src/base/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { type JsonKey, percentEncode } from '../cli/index.ts'
import type { Delete, Touch } from './batches.ts'
import type { Put } from './import/line.ts'

/** Where mirrors note how far they are, in their targets. */
export const MIRROR_CHECKPOINTS = 'flotilla/mirrors/'
/** What a cluster notes about itself stays where it is: how far its mirrors are, and its feeds. */
const OWN_PREFIXES = [MIRROR_CHECKPOINTS, 'flotilla/feeds/']

/** Seconds by which lifetimes may differ and be the same: between asking for one and giving it, other keys may be written. */
export const LIFETIMES_APART_MAX = 10

export type Write = Put | Delete | Touch

/** A key with its value, as a gateway answers. */
export interface Entry extends JsonKey {
  readonly value: string
  readonly encoding: 'utf8' | 'base64'
  readonly revision: number
  /** Seconds after which it goes by itself; absent for what stays. */
  readonly expiresIn?: number
}

export function spanOf(prefix: Uint8Array): KeySpan {
  const end = prefixEnd(prefix)
  return { start: bytesToLatin1(prefix), end: end === undefined ? undefined : bytesToLatin1(end) }
}

export function isUserKey(key: Key): boolean {
  return !OWN_PREFIXES.some((prefix) => key.startsWith(prefix))
}

export function keyOf({ key, keyEncoding }: JsonKey): Key {
  return Buffer.from(key, keyEncoding ?? 'utf8').toString('latin1')
}

/** For a query. */
export function boundsOf({ start, end }: KeySpan): string {
  const bounds = [...(start === '' ? [] : [['start', start]]), ...(end === undefined ? [] : [['end', end]])]
  return bounds.map(([name, key = '']) => `${name}=${percentEncode(latin1ToBytes(key))}`).join('&')
}

export function jsonKeyOf(key: Key): { readonly key: string; readonly keyEncoding: 'base64' } {
  return { key: Buffer.from(key, 'latin1').toString('base64'), keyEncoding: 'base64' }
}

/** Never sooner than at the source: it counts in whole seconds, and its own deletion is followed. */
export function ttlOf(expiresIn: number): number {
  return Math.min(LIMITS.ttlSecondsMax, expiresIn + 1)
}

export function putOf({ key, keyEncoding, value, encoding, expiresIn }: Entry): Put {
  return {
    op: 'put',
    key,
    ...(keyEncoding === undefined ? {} : { keyEncoding }),
    value,
    ...(encoding === 'base64' ? { encoding } : {}),
    ...(expiresIn === undefined ? {} : { ttl: ttlOf(expiresIn) }),
  }
}

export function deleteOf(key: Key): Delete {
  return { op: 'delete', ...jsonKeyOf(key) }
}

/** What makes `there` the same as `wanted`, for a range of which both have everything. */
export function differences(wanted: readonly Entry[], there: readonly Entry[]): Write[] {
  const extra = new Map(there.map((entry) => [keyOf(entry), entry]))
  const writes: Write[] = []
  for (const entry of wanted) {
    const key = keyOf(entry)
    const other = extra.get(key)
    extra.delete(key)
    if (other === undefined || !isSame(entry, other)) writes.push(putOf(entry))
  }
  return [...writes, ...[...extra.keys()].map(deleteOf)]
}

function isSame(wanted: Entry, there: Entry): boolean {
  if (wanted.value !== there.value || wanted.encoding !== there.encoding) return false
  if (wanted.expiresIn === undefined || there.expiresIn === undefined) return wanted.expiresIn === there.expiresIn
  return Math.abs(there.expiresIn - wanted.expiresIn) <= LIFETIMES_APART_MAX
}

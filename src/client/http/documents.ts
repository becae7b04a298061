/** The JSON bodies of the HTTP API. Requests encode values and binary keys in base64, so that any bytes are preserved. */

import { bytesToLatin1, inThisRealm, latin1ToBytes, utf8Encode } from '../../base/index.ts'
import type { KvOperation } from '../../machine/index.ts'
import type { AttachedRange, WireLookup } from '../../protocol/calls/index.ts'
import type { LookupEntry, LookupResponse, TxnRequest } from '../../router/index.ts'
import { isPrintableAscii } from '../arguments.ts'
import type { BatchResult, EntryOf, OwnedBytes } from '../types.ts'
import { problemError } from './requests.ts'

/** Keys and values are text, unless the request has accepted bytes. */
export interface JsonItem<Field = string> {
  readonly key: Field
  readonly keyEncoding?: 'base64'
  readonly value?: Field
  readonly encoding?: 'utf8' | 'base64'
  readonly revision: number
  readonly expiresIn?: number
}

export function base64(bytes: Uint8Array): string {
  return btoa(bytesToLatin1(bytes))
}

export function bytesOf(text: string, encoding: string | undefined): OwnedBytes {
  return encoding === 'base64' ? new Uint8Array(latin1ToBytes(atob(text))) : inThisRealm(utf8Encode(text))
}

function fieldBytes(field: string | AttachedRange, encoding: string | undefined, attachment: Uint8Array): OwnedBytes {
  return typeof field === 'string' ? bytesOf(field, encoding) : attachment.slice(field[0], field[1])
}

export function toJsonOperation(operation: KvOperation): object {
  const { kind: op } = operation
  const key = toJsonKey(operation.key)
  if (operation.kind === 'get') return { op, ...key }
  const { condition } = operation
  const when =
    condition.kind === 'absent'
      ? { ifAbsent: true }
      : condition.kind === 'revision'
        ? { ifRevision: condition.revision }
        : {}
  if (operation.kind === 'delete') return { op, ...key, ...when }
  // `JSON.stringify` omits an undefined TTL.
  const expiry = { ttl: operation.ttlSeconds }
  if (operation.kind === 'touch') return { op, ...key, ...expiry, ...when }
  if (operation.kind === 'increment')
    return { op, ...key, delta: operation.delta, min: operation.min, max: operation.max, ...expiry }
  return {
    op,
    ...key,
    value: base64(operation.value),
    encoding: 'base64',
    keepTtl: operation.keepTtl,
    ...expiry,
    ...when,
  }
}

export function toJsonTxn({ conditions, whenTrue, whenFalse }: TxnRequest): object {
  return {
    if: conditions.map((condition) => {
      if (condition.kind === 'range') {
        const { start, end, found } = condition
        const holds = found.map(({ key, revision }) => ({ ...toJsonKey(key), revision }))
        return { start: btoa(start), end: end && btoa(end), keyEncoding: 'base64', holds }
      }
      const key = toJsonKey(condition.key)
      if (condition.kind === 'revision') return { ...key, revision: condition.revision }
      if (condition.kind === 'exists') return { ...key, exists: true }
      return { ...key, value: base64(condition.value), encoding: 'base64' }
    }),
    then: whenTrue.map(toJsonOperation),
    else: whenFalse.map(toJsonOperation),
  }
}

function toJsonKey(key: string): { readonly key: string; readonly keyEncoding?: string } {
  return isPrintableAscii(key) ? { key } : { key: btoa(key), keyEncoding: 'base64' }
}

export function fromJsonItem(item: JsonItem<string | AttachedRange>, attachment: Uint8Array): EntryOf {
  return {
    key: fieldBytes(item.key, item.keyEncoding, attachment),
    value: item.value === undefined ? new Uint8Array() : fieldBytes(item.value, item.encoding, attachment),
    revision: item.revision,
    ...(item.expiresIn === undefined ? {} : { expiresIn: item.expiresIn }),
  }
}

/** Returns undefined if the response was cut short, which a proxy that speaks HTTP/1.0 does not reveal. */
export function fromWireLookup(wire: WireLookup, attachment: Uint8Array): LookupResponse | undefined {
  if ((wire.next ?? wire.guard?.value ?? wire.text)[1] !== attachment.length) return undefined
  const text = bytesToLatin1(attachment.subarray(...wire.text))
  const entries: LookupEntry[] = []
  for (let i = 0, at = 0; i < wire.entries.length; i += 4) {
    const nameAt = at + (wire.entries[i] as number)
    const end = nameAt + (wire.entries[i + 1] as number)
    const from = wire.entries[i + 2] as number
    const target = from < 0 ? undefined : attachment.subarray(from, wire.entries[i + 3])
    entries.push({ key: text.slice(at, nameAt), name: text.slice(nameAt, end), target })
    at = end
  }
  const guard = wire.guard && { ...wire.guard, value: attachment.subarray(...wire.guard.value) }
  return { entries, guard, next: wire.next && bytesToLatin1(attachment.subarray(...wire.next)) }
}

/** The result of one operation. */
export type JsonResult = Record<string, unknown> & { readonly ok: boolean }

export function fromJsonResult(result: JsonResult, attachment: Uint8Array): BatchResult {
  if (!result.ok) return { ok: false, error: problemError(result.error) }
  const { revision, value, encoding, found, deleted, number } = result as {
    revision?: number
    value?: string | AttachedRange
    encoding?: string
    found?: boolean
    deleted?: 0 | 1
    number?: number
  }
  return {
    ok: true,
    ...(revision === undefined ? {} : { revision }),
    ...(value === undefined ? {} : { value: fieldBytes(value, encoding, attachment) }),
    ...(found === undefined ? {} : { found }),
    ...(deleted === undefined ? {} : { deleted }),
    ...(number === undefined ? {} : { number }),
  }
}

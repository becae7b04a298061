/** The JSON bodies of the HTTP API. Requests encode keys and values in base64, so that any bytes are preserved. */

import { bytesToLatin1, inThisRealm, latin1ToBytes, utf8Encode } from '../../base/index.ts'
import type { KvOperation } from '../../machine/index.ts'
import type { TxnRequest } from '../../router/index.ts'
import type { BatchResult, EntryOf, OwnedBytes } from '../types.ts'
import { problemError } from './requests.ts'

export interface JsonItem {
  readonly key: string
  readonly keyEncoding?: 'base64'
  readonly value?: string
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

function toJsonKey(key: string): { readonly key: string; readonly keyEncoding: string } {
  return { key: btoa(key), keyEncoding: 'base64' }
}

export function fromJsonItem(item: JsonItem): EntryOf {
  return {
    key: bytesOf(item.key, item.keyEncoding),
    value: bytesOf(item.value ?? '', item.encoding),
    revision: item.revision,
    ...(item.expiresIn === undefined ? {} : { expiresIn: item.expiresIn }),
  }
}

/** The result of one operation. */
export type JsonResult = Record<string, unknown> & { readonly ok: boolean }

export function fromJsonResult(result: JsonResult): BatchResult {
  if (!result.ok) return { ok: false, error: problemError(result.error) }
  const { revision, value, encoding, found, deleted, number } = result as {
    revision?: number
    value?: string
    encoding?: string
    found?: boolean
    deleted?: 0 | 1
    number?: number
  }
  return {
    ok: true,
    ...(revision === undefined ? {} : { revision }),
    ...(value === undefined ? {} : { value: bytesOf(value, encoding) }),
    ...(found === undefined ? {} : { found }),
    ...(deleted === undefined ? {} : { deleted }),
    ...(number === undefined ? {} : { number }),
  }
}

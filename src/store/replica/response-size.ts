/**
 * Enforces the response size limit before encoding. A request of a few kilobytes can name one large value a thousand
 * times. Every `Call` passes its response through this check.
 */
import { LIMITS } from '../../base/index.ts'
import type { KvResult } from '../../machine/index.ts'
import type { Found, Reply } from '../../protocol/index.ts'
import { responseTooLarge } from './errors.ts'

/** Replaces an oversized reply with an error. Scan pages are already bounded when they are read. */
export function withinLimits(reply: Reply): Reply {
  switch (reply.kind) {
    case 'get':
      return isTooMuch(bytesOf(reply.values)) ? { kind: 'error', error: responseTooLarge('none') } : reply
    case 'write':
      return isTooMuch(bytesReadBy(reply.result)) ? { kind: 'error', error: responseTooLarge('applied') } : reply
    default:
      return reply
  }
}

function isTooMuch(bytes: number): boolean {
  return bytes > LIMITS.answerValuesBytesMax
}

function bytesOf(values: readonly (Found | undefined)[]): number {
  let bytes = 0
  for (const found of values) bytes += found?.value.length ?? 0
  return bytes
}

function bytesReadBy(result: KvResult): number {
  if (result.kind !== 'operations') return 0
  let bytes = 0
  for (const each of result.results) if (each.kind === 'get' && each.found) bytes += each.value.length
  return bytes
}

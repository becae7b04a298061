/**
 * The results of a batch or a transaction as JSON: the same text as `JSON.stringify` makes of what `resultOf` returns.
 * Puts and gets are written directly, because `JSON.stringify` looks at every character of a value, and base64 has none
 * to escape.
 */
import { jsonValue } from '../../encoding/json-bytes.ts'
import type { KvOperationResult } from '../../ports/router-types.ts'
import { resultOf } from './operations.ts'

export function resultJson(result: KvOperationResult, requestId: string): string {
  if (result.kind === 'put') return `{"ok":true,"revision":${result.revision}}`
  if (result.kind !== 'get' || !result.found) return JSON.stringify(resultOf(result, 'json', requestId))
  const { value, encoding } = jsonValue(result.value)
  const quoted = encoding === 'base64' ? `"${value}"` : JSON.stringify(value)
  return `{"ok":true,"found":true,"value":${quoted},"encoding":"${encoding}","revision":${result.revision}}`
}

/** The items of a list, without its brackets. */
export function listJson<Item>(
  items: readonly Item[],
  jsonOf: (item: Item, requestId: string) => string,
  requestId: string,
): string {
  let text = ''
  for (const item of items) text += text === '' ? jsonOf(item, requestId) : `,${jsonOf(item, requestId)}`
  return text
}

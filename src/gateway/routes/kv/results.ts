/** Encodes the results of a batch or a transaction. */

import { isBytes } from '../../../base/index.ts'
import { type DocumentType, encodeMsgpack, MSGPACK_TYPE } from '../../encoding/document.ts'
import { jsonValue } from '../../encoding/json-bytes.ts'
import { inChunks, listPieces, msgpackChunks, objectPieces, STREAMED_FROM_BYTES } from '../../encoding/pieces.ts'
import type { Exchange } from '../../http/exchange.ts'
import { sendChunks } from '../../http/large-response.ts'
import type { KvOperationResult } from '../../ports/router-types.ts'
import { Attachment } from './attachment.ts'
import { type OperationResult, resultOf } from './operations.ts'
import { JSON_TYPE } from './parameters.ts'

/**
 * The same text as `JSON.stringify` makes of what `resultOf` returns. Puts and gets are written directly, because
 * `JSON.stringify` looks at every character of a value, and base64 has none to escape.
 */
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

export function valueBytesOf(result: KvOperationResult): number {
  return result.kind === 'get' && result.found ? result.value.length : 0
}

/** Whether results with this many bytes of values are sent as one JSON text. Otherwise use `sendByteResults`. */
export function isPlainJson(exchange: Exchange, type: DocumentType, valueBytes: number): boolean {
  return type === 'json' && valueBytes <= (exchange.adapter.call?.acceptsBytes === true ? 0 : STREAMED_FROM_BYTES)
}

/** Sends `{ ...head, results }`. The results must have their values as bytes, as for MessagePack. */
export function sendByteResults(
  exchange: Exchange,
  type: DocumentType,
  head: object,
  results: readonly OperationResult[],
  valueBytes: number,
): Promise<void> | undefined {
  if (type === 'msgpack') {
    if (valueBytes > STREAMED_FROM_BYTES) return sendChunks(exchange, MSGPACK_TYPE, msgpackChunks(head, results))
    exchange.sendBytes(200, MSGPACK_TYPE, encodeMsgpack({ ...head, results }))
    return undefined
  }
  if (exchange.adapter.call?.acceptsBytes === true) {
    const attachment = new Attachment()
    const attached = results.map((result) =>
      result.ok && isBytes(result.value) ? { ...result, value: attachment.add(result.value) } : result,
    )
    return attachment.send(exchange, { ...head, results: attached })
  }
  const opening = JSON.stringify({ ...head, results: [] }).slice(0, -']}'.length)
  return sendChunks(exchange, JSON_TYPE, inChunks(listPieces(opening, results, objectPieces, ']}\n')))
}

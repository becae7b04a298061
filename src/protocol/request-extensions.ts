/**
 * Optional tag-length-value fields, which extend binary requests compatibly with older releases. The layout is 2 bytes
 * of total length, then for each extension 1 tag, 1 length and the value.
 *
 * A decoder skips a tag below 128 if the tag or its length is unknown. Tags from 128 change the meaning of the request,
 * so a decoder must reject an unknown one.
 *
 *   tag  length
 *   1    24      trace context
 *   2    14      read voucher: 6 replica, 8 term
 *   3    4       number of reads that the vouching follower served itself
 *   4    0       return remaining TTLs
 *   5    14      hot-key wait queue ticket of a get: 6 transaction id, 8 revision
 *   6    0       return the resume key of a range delete
 *   7    0       the write may be deferred until the store's next write
 *   8    0       a scan may return only its last item and the number of others
 *   9    0       the write may use the disk reserve
 *   10   any     the start of the whole range delete; tags 11 to 14 hold the other `ORIGIN_FIELDS`
 *   32   4       milliseconds until the deadline of the ticket's transaction
 */
import { bytesToLatin1, type TraceContext } from '../base/index.ts'
import { ByteReader, type ByteWriter } from '../machine/index.ts'
import { readTraceContext, TRACE_CONTEXT_BYTES, writeTraceContext } from './encoding/trace-context-codec.ts'
import { type DeleteOrigin, ORIGIN_CHARS_MAX, ORIGIN_FIELDS } from './kv/delete-origin.ts'
import type { QueueTicket, Voucher, WithTtls } from './requests.ts'

const LENGTH_BYTES = 2
const ITEM_HEADER_BYTES = 2
const TAG_TRACE = 1
const TAG_VOUCHER = 2
const VOUCHER_BYTES = 14
const TAG_UNSEEN = 3
const UNSEEN_BYTES = 4
const TAG_TTLS = 4
const TAG_QUEUE_TICKET = 5
const QUEUE_TICKET_BYTES = 14
const TAG_RESUME_KEY = 6
const TAG_DEFERRABLE = 7
const TAG_COUNT = 8
const TAG_RESERVE = 9
const TAG_ORIGIN = 10
const TAG_REMAINING = 32
const REMAINING_BYTES = 4
const TAG_ESSENTIAL = 0x80

export interface Extensions {
  readonly trace?: TraceContext | undefined
  readonly voucher?: Voucher | undefined
  readonly withTtls?: WithTtls
  readonly precedence?: QueueTicket | undefined
  readonly withPlace?: true | undefined
  readonly isDeferrable?: true | undefined
  readonly usesReserve?: true | undefined
  readonly origin?: DeleteOrigin | undefined
  readonly countOnly?: true | undefined
}

/** The encoded size, or 0 without extensions. */
export function extensionBytes(extensions: Extensions): number {
  const { trace, voucher, withTtls, precedence, withPlace, isDeferrable, countOnly } = extensions
  const bytes =
    (trace === undefined ? 0 : ITEM_HEADER_BYTES + TRACE_CONTEXT_BYTES) +
    (voucher === undefined ? 0 : ITEM_HEADER_BYTES + VOUCHER_BYTES) +
    (voucher?.unseen === undefined ? 0 : ITEM_HEADER_BYTES + UNSEEN_BYTES) +
    (withTtls === true ? ITEM_HEADER_BYTES : 0) +
    (precedence === undefined ? 0 : ITEM_HEADER_BYTES + QUEUE_TICKET_BYTES) +
    (precedence?.remainingMs === undefined ? 0 : ITEM_HEADER_BYTES + REMAINING_BYTES) +
    (withPlace === true ? ITEM_HEADER_BYTES : 0) +
    (extensions.usesReserve === true ? ITEM_HEADER_BYTES : 0) +
    (extensions.origin === undefined ? 0 : originBytes(extensions.origin)) +
    (countOnly === true ? ITEM_HEADER_BYTES : 0) +
    (isDeferrable === true ? ITEM_HEADER_BYTES : 0)
  return bytes === 0 ? 0 : LENGTH_BYTES + bytes
}

export function writeExtensions(writer: ByteWriter, extensions: Extensions): ByteWriter {
  const { trace, voucher, withTtls, precedence, withPlace, isDeferrable, countOnly } = extensions
  writer.u16(extensionBytes(extensions) - LENGTH_BYTES)
  if (trace !== undefined) writeTraceContext(writer.u8(TAG_TRACE).u8(TRACE_CONTEXT_BYTES), trace)
  if (voucher !== undefined) writer.u8(TAG_VOUCHER).u8(VOUCHER_BYTES).u48(voucher.replica).u53(voucher.term)
  if (voucher?.unseen !== undefined) writer.u8(TAG_UNSEEN).u8(UNSEEN_BYTES).u32(voucher.unseen)
  if (withTtls === true) writer.u8(TAG_TTLS).u8(0)
  if (precedence !== undefined)
    writer.u8(TAG_QUEUE_TICKET).u8(QUEUE_TICKET_BYTES).u48(precedence.name).u53(precedence.revision)
  if (precedence?.remainingMs !== undefined) writer.u8(TAG_REMAINING).u8(REMAINING_BYTES).u32(precedence.remainingMs)
  if (withPlace === true) writer.u8(TAG_RESUME_KEY).u8(0)
  if (isDeferrable === true) writer.u8(TAG_DEFERRABLE).u8(0)
  if (countOnly === true) writer.u8(TAG_COUNT).u8(0)
  if (extensions.usesReserve === true) writer.u8(TAG_RESERVE).u8(0)
  if (extensions.origin !== undefined)
    for (const [tag, text] of originItems(extensions.origin)) writer.u8(tag).u8(text.length).latin1(text)
  return writer
}

function originItems(origin: DeleteOrigin): (readonly [tag: number, text: string])[] {
  return ORIGIN_FIELDS.flatMap((field, index) => {
    const text = origin[field]
    return text === undefined ? [] : [[TAG_ORIGIN + index, text.slice(0, ORIGIN_CHARS_MAX)] as const]
  })
}

function originBytes(origin: DeleteOrigin): number {
  return originItems(origin).reduce((sum, [, text]) => sum + ITEM_HEADER_BYTES + text.length, 0)
}

/** Returns the extensions or an error message. */
export function readExtensions(reader: ByteReader): Extensions | string {
  const items = new ByteReader(reader.bytes(reader.u16()))
  let trace: TraceContext | undefined
  let voucher: Voucher | undefined
  let unseen: number | undefined
  let withTtls: WithTtls
  let precedence: QueueTicket | undefined
  let withPlace: true | undefined
  let isDeferrable: true | undefined
  let usesReserve: true | undefined
  let countOnly: true | undefined
  let origin: DeleteOrigin | undefined
  while (items.remaining > 0) {
    const tag = items.u8()
    const bytes = items.bytes(items.u8())
    if (items.failed) break
    if (tag >= TAG_ESSENTIAL) return `unsupported extension ${tag}`
    if (tag === TAG_TRACE && bytes.length === TRACE_CONTEXT_BYTES) trace = readTraceContext(new ByteReader(bytes))
    if (tag === TAG_VOUCHER && bytes.length === VOUCHER_BYTES) voucher = readVoucher(new ByteReader(bytes))
    if (tag === TAG_UNSEEN && bytes.length === UNSEEN_BYTES) unseen = new ByteReader(bytes).u32()
    if (tag === TAG_TTLS && bytes.length === 0) withTtls = true
    if (tag === TAG_QUEUE_TICKET && bytes.length === QUEUE_TICKET_BYTES)
      precedence = readQueueTicket(new ByteReader(bytes))
    if (tag === TAG_REMAINING && bytes.length === REMAINING_BYTES && precedence !== undefined)
      precedence = { ...precedence, remainingMs: new ByteReader(bytes).u32() }
    if (tag === TAG_RESUME_KEY && bytes.length === 0) withPlace = true
    if (tag === TAG_DEFERRABLE && bytes.length === 0) isDeferrable = true
    if (tag === TAG_RESERVE && bytes.length === 0) usesReserve = true
    if (tag === TAG_COUNT && bytes.length === 0) countOnly = true
    if (tag >= TAG_ORIGIN) origin = withOriginField(origin, tag, bytes)
  }
  if (reader.failed || items.failed) return 'malformed extensions'
  if (voucher !== undefined && unseen !== undefined) voucher = { replica: voucher.replica, term: voucher.term, unseen }
  return { trace, voucher, withTtls, precedence, withPlace, isDeferrable, countOnly, usesReserve, origin }
}

function withOriginField(origin: DeleteOrigin | undefined, tag: number, bytes: Uint8Array): DeleteOrigin | undefined {
  const field = ORIGIN_FIELDS[tag - TAG_ORIGIN]
  return field === undefined ? origin : { ...origin, [field]: bytesToLatin1(bytes) }
}

function readVoucher(reader: ByteReader): Voucher | undefined {
  const replica = reader.u48()
  const term = reader.u53()
  return reader.failed ? undefined : { replica, term }
}

function readQueueTicket(reader: ByteReader): QueueTicket | undefined {
  const name = reader.u48()
  const revision = reader.u53()
  return reader.failed ? undefined : { name, revision }
}

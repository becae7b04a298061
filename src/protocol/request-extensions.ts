/**
 * Optional tag-length-value fields, which extend binary requests without a new format. The layout is 2 bytes
 * of total length, then for each extension 1 tag, 1 length and the value.
 *
 * A decoder skips a tag below 128 if the tag or its length is unknown. Tags from 128 change the meaning of the request,
 * so a decoder must reject an unknown one. Tags 5 and 32 are retired.
 *
 *   tag  length
 *   1    24      trace context
 *   2    14      read voucher: 6 replica, 8 term
 *   3    4       number of reads that the vouching follower served itself
 *   4    0       return remaining TTLs
 *   6    0       return the resume key of a range delete
 *   7    0       the write may be deferred until the store's next write
 *   8    0       a scan may return only its last item and the number of others
 *   9    0       the write may use the disk reserve
 *   10   any     the start of the whole range delete; tags 11 to 15 hold the other `ORIGIN_FIELDS`
 *   20   0       the write is control traffic
 *   21   any     the name of the writer's access token
 *   22   0       no reservation holds back the write
 *   23   0       the router has time for a longer attempt of this idempotent write
 *   33   8       the latest revocation in the list that holds the caller's stored token; on any kind of request
 *   34   23      ticket: 4 id, 1 returning, 6 start time, 4 age, 4 remaining time, 4 expected work
 *   40   any     the store that has confirmed an earlier read of the same operation
 */
import { bytesToLatin1, type TraceContext } from '../base/index.ts'
import { ByteReader, type ByteWriter } from '../machine/index.ts'
import { readTraceContext, TRACE_CONTEXT_BYTES, writeTraceContext } from './encoding/trace-context-codec.ts'
import type { Ticket, Voucher } from './messages/data.ts'
import { type DeleteOrigin, ORIGIN_CHARS_MAX, ORIGIN_FIELDS } from './messages/data.ts'

const LENGTH_BYTES = 2
const ITEM_HEADER_BYTES = 2
const TAG_TRACE = 1
const TAG_VOUCHER = 2
const VOUCHER_BYTES = 14
const TAG_UNSEEN = 3
const UNSEEN_BYTES = 4
const TAG_ORIGIN = 10
const TAG_TOKEN = 21
const TAG_REVOCATION = 33
const REVOCATION_BYTES = 8
const TAG_TICKET = 34
const TICKET_BYTES = 23
const TAG_CONFIRMED = 40
const TAG_ESSENTIAL = 0x80
/** The extensions without a value. */
const FLAGS = [
  { tag: 4, name: 'withTtls' },
  { tag: 6, name: 'withPlace' },
  { tag: 7, name: 'isDeferrable' },
  { tag: 8, name: 'countOnly' },
  { tag: 9, name: 'usesReserve' },
  { tag: 20, name: 'isControl' },
  { tag: 22, name: 'isOverdue' },
  { tag: 23, name: 'isResendable' },
] as const

export interface Extensions extends Partial<Record<(typeof FLAGS)[number]['name'], boolean | undefined>> {
  trace?: TraceContext | undefined
  voucher?: Voucher | undefined
  ticket?: Ticket | undefined
  tokenName?: string | undefined
  origin?: DeleteOrigin | undefined
  revocation?: number | undefined
  confirmedBy?: string | undefined
}

/** The encoded size, or 0 without extensions. The voucher is separate, because it is added when a read is sent. */
export function extensionBytes(extensions: Extensions, voucher: Voucher | undefined): number {
  const { trace, ticket, origin, tokenName, revocation, confirmedBy } = extensions
  let bytes =
    (trace === undefined ? 0 : ITEM_HEADER_BYTES + TRACE_CONTEXT_BYTES) +
    (voucher === undefined ? 0 : ITEM_HEADER_BYTES + VOUCHER_BYTES) +
    (voucher?.unseen === undefined ? 0 : ITEM_HEADER_BYTES + UNSEEN_BYTES) +
    (ticket === undefined ? 0 : ITEM_HEADER_BYTES + TICKET_BYTES) +
    (tokenName === undefined ? 0 : ITEM_HEADER_BYTES + tokenName.length) +
    (revocation === undefined ? 0 : ITEM_HEADER_BYTES + REVOCATION_BYTES) +
    (confirmedBy === undefined ? 0 : ITEM_HEADER_BYTES + confirmedBy.length) +
    (origin === undefined ? 0 : originBytes(origin))
  for (const { name } of FLAGS) if (extensions[name] === true) bytes += ITEM_HEADER_BYTES
  return bytes === 0 ? 0 : LENGTH_BYTES + bytes
}

export function writeExtensions(writer: ByteWriter, extensions: Extensions, voucher: Voucher | undefined): ByteWriter {
  const { trace, ticket, origin, tokenName, revocation, confirmedBy } = extensions
  writer.u16(extensionBytes(extensions, voucher) - LENGTH_BYTES)
  if (trace !== undefined) writeTraceContext(writer.u8(TAG_TRACE).u8(TRACE_CONTEXT_BYTES), trace)
  if (voucher !== undefined) writer.u8(TAG_VOUCHER).u8(VOUCHER_BYTES).u48(voucher.replica).u53(voucher.term)
  if (voucher?.unseen !== undefined) writer.u8(TAG_UNSEEN).u8(UNSEEN_BYTES).u32(voucher.unseen)
  for (const { tag, name } of FLAGS) if (extensions[name] === true) writer.u8(tag).u8(0)
  if (ticket !== undefined) writeTicket(writer.u8(TAG_TICKET).u8(TICKET_BYTES), ticket)
  if (origin !== undefined) for (const [tag, text] of originItems(origin)) writer.u8(tag).u8(text.length).latin1(text)
  if (tokenName !== undefined) writer.u8(TAG_TOKEN).u8(tokenName.length).latin1(tokenName)
  if (revocation !== undefined) writer.u8(TAG_REVOCATION).u8(REVOCATION_BYTES).u53(revocation)
  if (confirmedBy !== undefined) writer.u8(TAG_CONFIRMED).u8(confirmedBy.length).latin1(confirmedBy)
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
  const found: Extensions = {}
  let unseen: number | undefined
  while (items.remaining > 0) {
    const tag = items.u8()
    const bytes = items.bytes(items.u8())
    if (items.failed) break
    if (tag >= TAG_ESSENTIAL) return `unsupported extension ${tag}`
    if (tag === TAG_TRACE && bytes.length === TRACE_CONTEXT_BYTES) found.trace = readTraceContext(new ByteReader(bytes))
    if (tag === TAG_VOUCHER && bytes.length === VOUCHER_BYTES) found.voucher = readVoucher(new ByteReader(bytes))
    if (tag === TAG_UNSEEN && bytes.length === UNSEEN_BYTES) unseen = new ByteReader(bytes).u32()
    if (tag === TAG_TICKET && bytes.length === TICKET_BYTES) found.ticket = readTicket(new ByteReader(bytes))
    if (tag === TAG_REVOCATION && bytes.length === REVOCATION_BYTES) found.revocation = new ByteReader(bytes).u53()
    if (tag === TAG_CONFIRMED) found.confirmedBy = bytesToLatin1(bytes)
    if (tag === TAG_TOKEN) found.tokenName = bytesToLatin1(bytes)
    if (bytes.length === 0) for (const flag of FLAGS) if (flag.tag === tag) found[flag.name] = true
    const field = tag >= TAG_ORIGIN ? ORIGIN_FIELDS[tag - TAG_ORIGIN] : undefined
    if (field !== undefined) found.origin = { ...found.origin, [field]: bytesToLatin1(bytes) }
  }
  if (reader.failed || items.failed) return 'malformed extensions'
  if (found.voucher !== undefined && unseen !== undefined)
    found.voucher = { replica: found.voucher.replica, term: found.voucher.term, unseen }
  return found
}

function readVoucher(reader: ByteReader): Voucher | undefined {
  const replica = reader.u48()
  const term = reader.u53()
  return reader.failed ? undefined : { replica, term }
}

function writeTicket(writer: ByteWriter, { id, isReturning, startedMs, ageMs, remainingMs, workMs }: Ticket): void {
  writer.u32(id).flag(isReturning).u48(startedMs).u32(ageMs).u32(remainingMs).u32(workMs)
}

function readTicket(reader: ByteReader): Ticket {
  const [id, isReturning, startedMs] = [reader.u32(), reader.flag(), reader.u48()]
  return { id, isReturning, startedMs, ageMs: reader.u32(), remainingMs: reader.u32(), workMs: reader.u32() }
}

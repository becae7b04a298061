/**
 * What a request may carry beside its own fields, so that a version can say more without being refused by one before it. Called by the request codec, which
 * sets a bit where there are extensions; most requests have none.
 *
 *   0  2  bytes of all extensions that follow, each:
 *         1 tag   1 length   bytes
 *
 * A tag below 128 may be left out by who does not know it: with a length that it does not expect, too. One from 128 on changes what the request means, and
 * who does not know it must refuse.
 *
 *   1  24  trace context
 *   2  14  voucher of a get or scan: 6 replica, 8 term
 *   3   4  reads of the shard that the store with the voucher answered itself
 *   4   0  a get or scan wants to know how long keys have left
 *   5  14  precedence of a get: 6 name, 8 revision
 *   6   0  a range delete wants to know where what is left begins
 *   7   0  a write may wait for the store's next one
 */
import type { TraceContext } from '../base/index.ts'
import { ByteReader, type ByteWriter } from '../machine/index.ts'
import type { Precedence, Voucher, WithLifetimes } from './requests.ts'
import { readTraceContext, TRACE_CONTEXT_BYTES, writeTraceContext } from './trace-context-codec.ts'

const LENGTH_BYTES = 2
const ITEM_HEADER_BYTES = 2
const TAG_TRACE = 1
const TAG_VOUCHER = 2
const VOUCHER_BYTES = 14
const TAG_UNSEEN = 3
const UNSEEN_BYTES = 4
const TAG_LIFETIMES = 4
const TAG_PRECEDENCE = 5
const PRECEDENCE_BYTES = 14
const TAG_PLACE = 6
const TAG_DEFERRABLE = 7
const TAG_ESSENTIAL = 0x80

export interface Extensions {
  readonly trace?: TraceContext | undefined
  readonly voucher?: Voucher | undefined
  readonly withLifetimes?: WithLifetimes
  readonly precedence?: Precedence | undefined
  readonly withPlace?: true | undefined
  readonly isDeferrable?: true | undefined
}

/** What `writeExtensions` will write; 0 when there is nothing to write. */
export function extensionBytes(extensions: Extensions): number {
  const { trace, voucher, withLifetimes, precedence, withPlace, isDeferrable } = extensions
  const bytes =
    (trace === undefined ? 0 : ITEM_HEADER_BYTES + TRACE_CONTEXT_BYTES) +
    (voucher === undefined ? 0 : ITEM_HEADER_BYTES + VOUCHER_BYTES) +
    (voucher?.unseen === undefined ? 0 : ITEM_HEADER_BYTES + UNSEEN_BYTES) +
    (withLifetimes === true ? ITEM_HEADER_BYTES : 0) +
    (precedence === undefined ? 0 : ITEM_HEADER_BYTES + PRECEDENCE_BYTES) +
    (withPlace === true ? ITEM_HEADER_BYTES : 0) +
    (isDeferrable === true ? ITEM_HEADER_BYTES : 0)
  return bytes === 0 ? 0 : LENGTH_BYTES + bytes
}

export function writeExtensions(writer: ByteWriter, extensions: Extensions): ByteWriter {
  const { trace, voucher, withLifetimes, precedence, withPlace, isDeferrable } = extensions
  writer.u16(extensionBytes(extensions) - LENGTH_BYTES)
  if (trace !== undefined) writeTraceContext(writer.u8(TAG_TRACE).u8(TRACE_CONTEXT_BYTES), trace)
  if (voucher !== undefined) writer.u8(TAG_VOUCHER).u8(VOUCHER_BYTES).u48(voucher.replica).u53(voucher.term)
  if (voucher?.unseen !== undefined) writer.u8(TAG_UNSEEN).u8(UNSEEN_BYTES).u32(voucher.unseen)
  if (withLifetimes === true) writer.u8(TAG_LIFETIMES).u8(0)
  if (precedence !== undefined)
    writer.u8(TAG_PRECEDENCE).u8(PRECEDENCE_BYTES).u48(precedence.name).u53(precedence.revision)
  if (withPlace === true) writer.u8(TAG_PLACE).u8(0)
  if (isDeferrable === true) writer.u8(TAG_DEFERRABLE).u8(0)
  return writer
}

/** Text: why the request must be refused. */
export function readExtensions(reader: ByteReader): Extensions | string {
  const items = new ByteReader(reader.bytes(reader.u16()))
  let trace: TraceContext | undefined
  let voucher: Voucher | undefined
  let unseen: number | undefined
  let withLifetimes: WithLifetimes
  let precedence: Precedence | undefined
  let withPlace: true | undefined
  let isDeferrable: true | undefined
  while (items.remaining > 0) {
    const tag = items.u8()
    const bytes = items.bytes(items.u8())
    if (items.failed) break
    if (tag >= TAG_ESSENTIAL) return `extension ${tag} is not known here`
    if (tag === TAG_TRACE && bytes.length === TRACE_CONTEXT_BYTES) trace = readTraceContext(new ByteReader(bytes))
    if (tag === TAG_VOUCHER && bytes.length === VOUCHER_BYTES) voucher = readVoucher(new ByteReader(bytes))
    if (tag === TAG_UNSEEN && bytes.length === UNSEEN_BYTES) unseen = new ByteReader(bytes).u32()
    if (tag === TAG_LIFETIMES && bytes.length === 0) withLifetimes = true
    if (tag === TAG_PRECEDENCE && bytes.length === PRECEDENCE_BYTES) precedence = readPrecedence(new ByteReader(bytes))
    if (tag === TAG_PLACE && bytes.length === 0) withPlace = true
    if (tag === TAG_DEFERRABLE && bytes.length === 0) isDeferrable = true
  }
  if (reader.failed || items.failed) return 'damaged extensions'
  if (voucher !== undefined && unseen !== undefined) voucher = { replica: voucher.replica, term: voucher.term, unseen }
  return { trace, voucher, withLifetimes, precedence, withPlace, isDeferrable }
}

function readVoucher(reader: ByteReader): Voucher | undefined {
  const replica = reader.u48()
  const term = reader.u53()
  return reader.failed ? undefined : { replica, term }
}

function readPrecedence(reader: ByteReader): Precedence | undefined {
  const name = reader.u48()
  const revision = reader.u53()
  return reader.failed ? undefined : { name, revision }
}

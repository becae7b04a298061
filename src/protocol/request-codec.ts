/**
 * Encodes requests. Reads and writes are the hot path and use fixed, big-endian fields. Any other is a MessagePack
 * array of the fields that `messages/` declares.
 *
 *   0  1  format: 1
 *   1  1  the code of the kind; plus 128 if extensions follow (`request-extensions.ts`)
 *
 *   write   6 shard, 4 range epoch, command
 *   get     6 shard, 4 range epoch, 1 consistency (0 linearizable, 1 stale), 2 count, each: 2 length, key
 *   scan    6 shard, 4 range epoch, 1 consistency, 1 flags (1 has an end, 2 reverse, 4 keys only),
 *           4 itemsMax, 4 bytesMax, 2 length of start, 2 length of end, start, end
 *
 * The binary layouts cannot change, because decoders reject trailing bytes.
 */
import { LIMITS, type TraceContext } from '../base/index.ts'
import { ByteReader, ByteWriter, pack, unpack } from '../machine/index.ts'
import { type Decoded, decoded, undecodable } from './encoding/decoded.ts'
import { FieldReader } from './encoding/field-reader.ts'
import { toPlain } from './encoding/fields.ts'
import { type Consistency, DATA_CODES, type Voucher } from './messages/data.ts'
import { REQUEST_TABLE, type Request } from './messages/table.ts'
import { type Extensions, extensionBytes, readExtensions, writeExtensions } from './request-extensions.ts'

const FORMAT = 1

const WRITE_HEADER_BYTES = 12
const GET_HEADER_BYTES = 15
const SCAN_HEADER_BYTES = 26
const SCAN_HAS_END = 1
const SCAN_REVERSE = 2
const SCAN_KEYS_ONLY = 4

/** A bound may be the successor of the longest key. */
const BOUND_BYTES_MAX = LIMITS.keyBytesMax + 1

const EXTENDED = 0x80
/** The extensions that each kind accepts, besides `revocation`. A decoder ignores the others. */
const EXTENSIONS_OF: Partial<Record<Request['kind'], readonly (keyof Extensions)[]>> = {
  write: [
    'trace',
    'withPlace',
    'isDeferrable',
    'usesReserve',
    'origin',
    'isControl',
    'tokenName',
    'isOverdue',
    'isResendable',
    'ticket',
  ],
  get: ['trace', 'voucher', 'withTtls', 'confirmedBy'],
  scan: ['trace', 'voucher', 'withTtls', 'countOnly'],
}

export function encodeRequest(request: Request): Uint8Array {
  return encodeVouched(request, undefined)
}

/** Only linearizable reads can use a voucher. */
export function isLinearizableRead(request: Request): request is Request & { readonly kind: 'get' | 'scan' } {
  return (request.kind === 'get' || request.kind === 'scan') && request.consistency === 'linearizable'
}

/** Only data requests are traced. */
export function withTrace(request: Request, trace: TraceContext): Request {
  return request.kind === 'write' || request.kind === 'get' || request.kind === 'scan' ? { ...request, trace } : request
}

/** Encodes a request, and attaches the voucher if it is a linearizable read. */
export function encodeVouched(request: Request, vouched: Voucher | undefined): Uint8Array {
  const voucher = isLinearizableRead(request) ? (vouched ?? request.voucher) : undefined
  switch (request.kind) {
    case 'write':
      return encodeWrite(request)
    case 'get':
      return encodeGet(request, voucher)
    case 'scan':
      return encodeScan(request, voucher)
    default:
      return encodeDeclared(request)
  }
}

function encodeDeclared(request: Request): Uint8Array {
  const { code, fields } = REQUEST_TABLE.of(request.kind)
  const packed = pack(toPlain(fields, request))
  // A declared field may have the name of another extension.
  return begin(code, { revocation: request.revocation }, 2 + packed.length)
    .bytes(packed)
    .finish()
}

/** Writes the format, the kind and any extensions. `bytes` is the size of the request without extensions. */
function begin(code: number, extensions: Extensions, bytes: number, voucher?: Voucher): ByteWriter {
  const added = extensionBytes(extensions, voucher)
  const writer = new ByteWriter(bytes + added).u8(FORMAT)
  return added === 0 ? writer.u8(code) : writeExtensions(writer.u8(code | EXTENDED), extensions, voucher)
}

function encodeWrite(request: Request & { kind: 'write' }): Uint8Array {
  const writer = begin(DATA_CODES.write, request, WRITE_HEADER_BYTES + request.command.length)
  return writer.u48(request.shard).u32(request.rangeEpoch).bytes(request.command).finish()
}

function encodeGet(request: Request & { kind: 'get' }, voucher: Voucher | undefined): Uint8Array {
  let bytes = GET_HEADER_BYTES
  for (const key of request.keys) bytes += 2 + key.length
  const writer = begin(DATA_CODES.get, request, bytes, voucher)
    .u48(request.shard)
    .u32(request.rangeEpoch)
    .flag(request.consistency === 'stale')
    .u16(request.keys.length)
  for (const key of request.keys) writer.u16(key.length).latin1(key)
  return writer.finish()
}

function encodeScan(request: Request & { kind: 'scan' }, voucher: Voucher | undefined): Uint8Array {
  const end = request.end ?? ''
  const flags =
    (request.end === undefined ? 0 : SCAN_HAS_END) |
    (request.reverse ? SCAN_REVERSE : 0) |
    (request.keysOnly ? SCAN_KEYS_ONLY : 0)
  return begin(DATA_CODES.scan, request, SCAN_HEADER_BYTES + request.start.length + end.length, voucher)
    .u48(request.shard)
    .u32(request.rangeEpoch)
    .flag(request.consistency === 'stale')
    .u8(flags)
    .u32(request.itemsMax)
    .u32(request.bytesMax)
    .u16(request.start.length)
    .u16(end.length)
    .latin1(request.start)
    .latin1(end)
    .finish()
}

/** The command of a write is returned as an undecoded view of the input. */
export function decodeRequest(bytes: Uint8Array): Decoded<Request> {
  const reader = new ByteReader(bytes)
  const format = reader.u8()
  if (format !== FORMAT) return undecodable(`request of unknown format ${format}`)
  const first = reader.u8()
  if ((first & EXTENDED) === 0) return decodeFields(reader, first)
  const extensions = readExtensions(reader)
  if (typeof extensions === 'string') return undecodable(extensions)
  const request = decodeFields(reader, first - EXTENDED)
  if (!request.ok) return request
  const { value } = request
  if (!isLinearizableRead(value)) extensions.voucher = undefined
  // The request is not shared yet, so it is extended in place.
  const open = value as Partial<Record<keyof Extensions, unknown>>
  for (const name of EXTENSIONS_OF[value.kind] ?? []) if (extensions[name] !== undefined) open[name] = extensions[name]
  if (extensions.revocation !== undefined) open.revocation = extensions.revocation
  return request
}

function decodeFields(reader: ByteReader, code: number): Decoded<Request> {
  switch (code) {
    case DATA_CODES.write:
      return complete(reader, { kind: 'write', shard: reader.u48(), rangeEpoch: reader.u32(), command: reader.rest() })
    case DATA_CODES.get:
      return complete(reader, readGet(reader))
    case DATA_CODES.scan:
      return complete(reader, readScan(reader))
    default:
      return decodeDeclared(reader, code)
  }
}

function decodeDeclared(reader: ByteReader, code: number): Decoded<Request> {
  const declaration = REQUEST_TABLE.withCode(code)
  if (declaration === undefined) return unsupported(`request kind ${code}`)
  const { kind } = declaration
  const unpacked = unpack(reader.rest())
  if (!unpacked.ok) return undecodable(`${kind}: ${unpacked.reason}`)
  const fields = new FieldReader(unpacked.value)
  const request = { kind, ...declaration.fields.read(fields) } as Request
  if (!fields.failed) return decoded(request)
  return fields.foreign ? unsupported(`this variant of ${kind}`) : undecodable(`the ${kind} request has invalid fields`)
}

function unsupported(description: string): Decoded<never> {
  const message = `${description} requires a newer release; upgrade this store`
  return { ok: false, error: { message, reason: 'upgrade-required' } }
}

function complete(reader: ByteReader, request: Request): Decoded<Request> {
  return reader.isComplete ? decoded(request) : undecodable(`malformed ${request.kind}`)
}

function readGet(reader: ByteReader): Request {
  const shard = reader.u48()
  const rangeEpoch = reader.u32()
  const consistency = readConsistency(reader)
  const count = reader.u16()
  const keys: string[] = []
  for (let i = 0; i < count && !reader.failed; i++) {
    const length = reader.u16()
    if (length < 1 || length > LIMITS.keyBytesMax) reader.fail()
    keys.push(reader.latin1(length))
  }
  return { kind: 'get', shard, rangeEpoch, consistency, keys }
}

function readScan(reader: ByteReader): Request {
  const shard = reader.u48()
  const rangeEpoch = reader.u32()
  const consistency = readConsistency(reader)
  const flags = reader.u8()
  const itemsMax = reader.u32()
  const bytesMax = reader.u32()
  const startBytes = reader.u16()
  const endBytes = reader.u16()
  // With a zero limit the scan would make no progress, and the store would fail an assertion.
  if (itemsMax < 1 || bytesMax < 1) reader.fail()
  if (flags > 7 || startBytes > BOUND_BYTES_MAX || endBytes > BOUND_BYTES_MAX) reader.fail()
  if ((flags & SCAN_HAS_END) === 0 && endBytes > 0) reader.fail()
  const start = reader.latin1(startBytes)
  const end = reader.latin1(endBytes)
  return {
    kind: 'scan',
    shard,
    rangeEpoch,
    consistency,
    start,
    end: (flags & SCAN_HAS_END) === 0 ? undefined : end,
    reverse: (flags & SCAN_REVERSE) !== 0,
    keysOnly: (flags & SCAN_KEYS_ONLY) !== 0,
    itemsMax,
    bytesMax,
  }
}

function readConsistency(reader: ByteReader): Consistency {
  return reader.flag() ? 'stale' : 'linearizable'
}

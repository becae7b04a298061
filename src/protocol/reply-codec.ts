/**
 * Encodes replies. Reads and writes use fixed binary fields, and `messages/` declares all others.
 *
 *   0  1  format: 1
 *   1  1  the code of the kind
 *
 *   write, get, scan   4 membership epoch, 4 range epoch, 8 raftMs, 8 applyMs, then:
 *     write            result (`kv-result-codec.ts`)
 *     get              8 stalenessMs, 2 count, each: 1 found, and if found: 8 revision, 4 length, value
 *     scan             8 stalenessMs, 1 more, items (`item-codec.ts`)
 *
 * Durations are IEEE 754 doubles.
 *
 * Remaining TTLs are sent only on request. In a get, `found` is then 2 for a key with a TTL, and 4 bytes of seconds
 * follow its value. In a scan, `more` has 2 added if any item has a TTL, and the TTLs follow the items.
 * If a counting scan omits items, `more` has 4 added, and the reply ends with their number in 4 bytes.
 */
import { unreachable } from '../base/index.ts'
import { ByteReader, ByteWriter, pack, unpack } from '../machine/index.ts'
import { type Decoded, decoded, undecodable } from './encoding/decoded.ts'
import { FieldReader } from './encoding/field-reader.ts'
import { toPlain } from './encoding/fields.ts'
import type { Item } from './kv/item-codec.ts'
import { itemsBytes, readItems, readTtls, TTL_BYTES, writeItems, writeTtls } from './kv/item-codec.ts'
import { kvResultBytes, readKvResult, writeKvResult } from './kv/kv-result-codec.ts'
import { DATA_CODES, type Found } from './messages/data.ts'
import { REPLY_TABLE, type Reply } from './messages/table.ts'

const FORMAT = 1

const HEADER_BYTES = 26
const ABSENT = 0
const FOUND = 1
const FOUND_LIMITED = 2
const HAS_MORE = 1
const HAS_TTLS = 2
const HAS_OMITTED = 4

export function encodeReply(reply: Reply): Uint8Array {
  switch (reply.kind) {
    case 'write': {
      const writer = hot(reply, kvResultBytes(reply.result))
      writeKvResult(writer, reply.result)
      return writer.finish()
    }
    case 'get':
      return encodeGet(reply)
    case 'scan':
      return encodeScan(reply)
    default:
      return encodeDeclared(reply)
  }
}

function encodeDeclared(reply: Reply): Uint8Array {
  const declaration = REPLY_TABLE.of(reply.kind)
  const start = (bytes: number): ByteWriter => new ByteWriter(2 + bytes).u8(FORMAT).u8(declaration.code)
  if ('size' in declaration) return declaration.write(start(declaration.size(reply)), reply).finish()
  const packed = pack(toPlain(declaration.fields, reply))
  return start(packed.length).bytes(packed).finish()
}

/** Writes the common header and returns a writer with room for `bytes` more. */
function hot(reply: Reply & { kind: 'write' | 'get' | 'scan' }, bytes: number): ByteWriter {
  return new ByteWriter(HEADER_BYTES + bytes)
    .u8(FORMAT)
    .u8(DATA_CODES[reply.kind])
    .u32(reply.epoch.membership)
    .u32(reply.epoch.range)
    .duration(reply.timing.raftMs)
    .duration(reply.timing.applyMs)
}

function encodeGet(reply: Reply & { kind: 'get' }): Uint8Array {
  let bytes = 10
  for (const found of reply.values) {
    bytes += found === undefined ? 1 : 13 + found.value.length
    if (found?.expiresInSeconds !== undefined) bytes += TTL_BYTES
  }
  const writer = hot(reply, bytes).duration(reply.stalenessMs).u16(reply.values.length)
  for (const found of reply.values) {
    if (found === undefined) {
      writer.u8(ABSENT)
      continue
    }
    const seconds = found.expiresInSeconds
    writer.u8(seconds === undefined ? FOUND : FOUND_LIMITED)
    writer.u53(found.revision).u32(found.value.length).bytes(found.value)
    if (seconds !== undefined) writer.u32(seconds)
  }
  return writer.finish()
}

function encodeScan(reply: Reply & { kind: 'scan' }): Uint8Array {
  const isLimited = reply.items.some((item) => item.expiresInSeconds !== undefined)
  const ttlBytes = isLimited ? TTL_BYTES * reply.items.length : 0
  const { omitted } = reply
  const writer = hot(reply, 9 + itemsBytes(reply.items) + ttlBytes + (omitted === undefined ? 0 : 4))
    .duration(reply.stalenessMs)
    .u8((reply.more ? HAS_MORE : 0) | (isLimited ? HAS_TTLS : 0) | (omitted === undefined ? 0 : HAS_OMITTED))
  writeItems(writer, reply.items)
  if (isLimited) writeTtls(writer, reply.items)
  if (omitted !== undefined) writer.u32(omitted)
  return writer.finish()
}

/** Values are views of the input. */
export function decodeReply(bytes: Uint8Array): Decoded<Reply> {
  const reader = new ByteReader(bytes)
  const format = reader.u8()
  if (format !== FORMAT) return undecodable(`reply of unknown format ${format}`)
  const code = reader.u8()
  switch (code) {
    case DATA_CODES.write:
      return complete(reader, readHot('write', reader))
    case DATA_CODES.get:
      return complete(reader, readHot('get', reader))
    case DATA_CODES.scan:
      return complete(reader, readHot('scan', reader))
    default:
      return decodeDeclared(reader, code)
  }
}

function decodeDeclared(reader: ByteReader, code: number): Decoded<Reply> {
  const declaration = REPLY_TABLE.withCode(code)
  if (declaration === undefined) return undecodable(`reply of unknown kind ${code}`)
  if ('size' in declaration) return complete(reader, declaration.read(reader))
  const { kind } = declaration
  const unpacked = unpack(reader.rest())
  if (!unpacked.ok) return undecodable(`reply ${kind}: ${unpacked.reason}`)
  const fields = new FieldReader(unpacked.value)
  const reply = { kind, ...declaration.fields.read(fields) } as Reply
  if (!fields.failed) return decoded(reply)
  return undecodable(`the ${kind} reply has ${fields.foreign ? 'a variant from a newer release' : 'invalid fields'}`)
}

function complete(reader: ByteReader, reply: Reply): Decoded<Reply> {
  return reader.isComplete ? decoded(reply) : undecodable(`malformed reply to ${reply.kind}`)
}

function readHot(kind: 'write' | 'get' | 'scan', reader: ByteReader): Reply {
  const epoch = { membership: reader.u32(), range: reader.u32() }
  const timing = { raftMs: reader.duration(), applyMs: reader.duration() }
  switch (kind) {
    case 'write':
      return { kind, result: readKvResult(reader), timing, epoch }
    case 'get': {
      const stalenessMs = reader.duration()
      return { kind, values: readValues(reader), timing, epoch, stalenessMs }
    }
    case 'scan': {
      const stalenessMs = reader.duration()
      const flags = reader.u8()
      if (flags > (HAS_MORE | HAS_TTLS | HAS_OMITTED)) reader.fail()
      const items = readItems(reader)
      if ((flags & HAS_TTLS) !== 0) readTtls(reader, items)
      const reply = { kind, items, more: (flags & HAS_MORE) !== 0, timing, epoch, stalenessMs }
      return (flags & HAS_OMITTED) === 0 ? reply : { ...reply, omitted: reader.u32() }
    }
    default:
      return unreachable(kind)
  }
}

function readValues(reader: ByteReader): (Found | undefined)[] {
  const count = reader.u16()
  const values: (Found | undefined)[] = []
  for (let i = 0; i < count && !reader.failed; i++) values.push(readFound(reader))
  return values
}

function readFound(reader: ByteReader): Found | undefined {
  const code = reader.u8()
  if (code === ABSENT) return undefined
  const revision = reader.u53()
  const value = reader.bytes(reader.u32())
  if (code === FOUND_LIMITED) return { value, revision, expiresInSeconds: reader.u32() }
  if (code !== FOUND) reader.fail()
  return { value, revision }
}

/** The bytes of stored data that a reply carries. Unlike the rest of a reply, they are not bounded by its request. */
export function storedBytesOf(reply: Reply): number {
  let bytes = 0
  switch (reply.kind) {
    case 'get':
      for (const found of reply.values) bytes += found?.value.length ?? 0
      return bytes
    case 'write':
      if (reply.result.kind !== 'operations') return 0
      for (const each of reply.result.results) if (each.kind === 'get' && each.found) bytes += each.value.length
      return bytes
    case 'scan':
    case 'list':
    case 'view-items':
      return bytesOfItems(reply.items)
    case 'changes':
      for (const { changes } of reply.sections) bytes += changes.length
      return bytes
    case 'view-chunk':
      return reply.bytes.length
    default:
      return 0
  }
}

export function bytesOfItems(items: readonly Pick<Item, 'key' | 'value'>[]): number {
  let bytes = 0
  for (const { key, value } of items) bytes += key.length + value.length
  return bytes
}

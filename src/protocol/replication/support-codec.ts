/**
 * Encodes store-liveness and fortification messages on the control lane. Each item starts with the format byte 1 and
 * a kind byte.
 *
 *   1  exchange   support request, support grant, de-fortification notices
 *   2  fortify    groups to fortify
 *   3  fortified  support epoch, fortified groups
 *   4  frames     1 frames per broker message
 *   5  time       8 lower bound of cluster time
 */
import { ByteReader, ByteWriter } from '../../machine/index.ts'

/** Requests support for `forMs` from the time of receipt. */
export interface SupportRequest {
  /** The instance id of the requesting process. */
  readonly instanceId: number
  readonly id: number
  readonly forMs: number
}

/** Grants request `id` of instance `instanceId`. The support epoch changes after any interruption. */
export interface SupportResponse {
  readonly instanceId: number
  readonly id: number
  readonly supportEpoch: number
}

/** A de-fortification notice from `replica`, as leader or follower in `term`. */
export interface DefortificationNotice {
  readonly group: number
  readonly replica: number
  readonly term: number
}

/** `leader` leads `group` in `term`. `index` is committed, and `member` has acknowledged it. */
export interface FortifiedGroup {
  readonly group: number
  readonly leader: number
  readonly member: number
  readonly term: number
  readonly index: number
}

export type SupportItem =
  | {
      readonly kind: 'exchange'
      readonly request: SupportRequest | undefined
      readonly response: SupportResponse | undefined
      readonly notices: readonly DefortificationNotice[]
    }
  /** Asks the recipient's replicas to fortify these leaders. */
  | { readonly kind: 'fortify'; readonly groups: readonly FortifiedGroup[] }
  /** Confirms the fortification for the duration of this support epoch. */
  | { readonly kind: 'fortified'; readonly supportEpoch: number; readonly groups: readonly FortifiedGroup[] }
  /** Advertises how many frames the sender accepts in one broker message. */
  | { readonly kind: 'frames'; readonly framesPerMessage: number }
  /** Cluster time had reached `lowMs` when this was sent. */
  | { readonly kind: 'time'; readonly lowMs: number }

const FORMAT = 1
const KINDS = ['exchange', 'fortify', 'fortified', 'frames', 'time'] as const
const REQUEST_BYTES = 20
const RESPONSE_BYTES = 24
const NOTICE_BYTES = 18
const GROUP_BYTES = 30

export function encodeSupportItem(item: SupportItem): Uint8Array {
  const kind = KINDS.indexOf(item.kind) + 1
  if (item.kind === 'exchange') {
    const { request, response, notices } = item
    const bytes = 8 + (request === undefined ? 0 : REQUEST_BYTES) + (response === undefined ? 0 : RESPONSE_BYTES)
    const writer = new ByteWriter(bytes + notices.length * NOTICE_BYTES).u8(FORMAT).u8(kind)
    writer.flag(request !== undefined)
    if (request !== undefined) writer.u53(request.instanceId).u53(request.id).u32(request.forMs)
    writer.flag(response !== undefined)
    if (response !== undefined) writer.u53(response.instanceId).u53(response.id).u53(response.supportEpoch)
    writer.u32(notices.length)
    for (const { group, replica, term } of notices) writer.u48(group).u48(replica).u48(term)
    return writer.finish()
  }
  if (item.kind === 'frames') return new ByteWriter(3).u8(FORMAT).u8(kind).u8(item.framesPerMessage).finish()
  if (item.kind === 'time') return new ByteWriter(10).u8(FORMAT).u8(kind).u53(item.lowMs).finish()
  const writer = new ByteWriter((item.kind === 'fortified' ? 14 : 6) + item.groups.length * GROUP_BYTES)
    .u8(FORMAT)
    .u8(kind)
  if (item.kind === 'fortified') writer.u53(item.supportEpoch)
  writer.u32(item.groups.length)
  for (const { group, leader, member, term, index } of item.groups)
    writer.u48(group).u48(leader).u48(member).u48(term).u48(index)
  return writer.finish()
}

/** Returns undefined for invalid input or a newer format. */
export function decodeSupportItem(bytes: Uint8Array): SupportItem | undefined {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== FORMAT) return undefined
  const kind = KINDS[reader.u8() - 1]
  if (kind === undefined) return undefined
  const item = readItem(reader, kind)
  return reader.isComplete ? item : undefined
}

function readItem(reader: ByteReader, kind: (typeof KINDS)[number]): SupportItem {
  if (kind === 'exchange') return readExchange(reader)
  if (kind === 'time') return { kind, lowMs: reader.u53() }
  return kind === 'frames' ? { kind, framesPerMessage: reader.u8() } : readFortification(reader, kind)
}

function readExchange(reader: ByteReader): SupportItem {
  const request = reader.flag() ? { instanceId: reader.u53(), id: reader.u53(), forMs: reader.u32() } : undefined
  const response = reader.flag()
    ? { instanceId: reader.u53(), id: reader.u53(), supportEpoch: reader.u53() }
    : undefined
  const notices = readList(reader, NOTICE_BYTES, () => ({
    group: reader.u48(),
    replica: reader.u48(),
    term: reader.u48(),
  }))
  return { kind: 'exchange', request, response, notices }
}

function readFortification(reader: ByteReader, kind: 'fortify' | 'fortified'): SupportItem {
  const supportEpoch = kind === 'fortified' ? reader.u53() : 0
  const groups = readList(reader, GROUP_BYTES, () => ({
    group: reader.u48(),
    leader: reader.u48(),
    member: reader.u48(),
    term: reader.u48(),
    index: reader.u48(),
  }))
  return kind === 'fortified' ? { kind, supportEpoch, groups } : { kind, groups }
}

function readList<T>(reader: ByteReader, bytesEach: number, read: () => T): T[] {
  const count = reader.u32()
  if (count * bytesEach !== reader.remaining) reader.fail()
  const values: T[] = []
  for (let i = 0; i < count && !reader.failed; i++) values.push(read())
  return values
}

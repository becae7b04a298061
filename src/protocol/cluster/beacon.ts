/**
 * Beacons state which cluster a store belongs to. A message is a MessagePack array, to which later releases may append
 * fields:
 *
 *   [format 1, reply topic or '', beacon] or, from a client, [format 1, reply topic, null, release]
 *   beacon: [store, incarnation, session, sequence, identity, stage, initial members, [founder, ...],
 *            [store, incarnation, ...], has driver, is outnumbered, release]
 *
 * A message with a reply topic is a query, which every store answers with its own beacon.
 */
import type { StoreId, StoreInfo } from '../../../shard-map/index.ts'
import { pack } from '../../machine/index.ts'
import { FieldReader } from '../encoding/field-reader.ts'

/** No store id contains `@`. */
export const BEACON_TOPICS = {
  stores: '@stores',
  /** Only stores that have a cluster subscribe, so the broker can report that there is none. */
  members: '@members',
  /** Only a wildcard subscription matches it. */
  unused: '@unused',
  clients: '@clients',
  replyTo: (address: string) => `@to-${address}`,
} as const

const FORMAT = 1
/** `founding`: the store has decided to bootstrap, but its placement log has no entry yet. */
const STAGES = ['empty', 'founding', 'data'] as const
const REPLY_TOPIC = /^(@to-[\w-]{1,128})?$/
const IDENTITY = /^\w{0,32}$/

export interface Beacon {
  readonly store: StoreId
  readonly incarnation: string
  /** 0 until the process has claimed its store id. */
  readonly session: number
  /** Orders the beacons of one session. */
  readonly sequence: number
  /** Empty until the store has adopted one. */
  readonly identity: string
  readonly stage: (typeof STAGES)[number]
  /** The placement group that the store would bootstrap, as a comma-separated list. Empty if it may not bootstrap. */
  readonly initialMembers: string
  /** The incarnations of the majority with which the store bootstrapped. */
  readonly founders: readonly string[]
  /** The stores of its shard map. An initial member that has never registered has an empty incarnation. */
  readonly members: readonly Pick<StoreInfo, 'id' | 'incarnation'>[]
  /** Whether a placement driver has responded recently, so that `members` is current. */
  readonly hasDriver: boolean
  /** Whether more stores of another cluster with this name are running, or were until recently. */
  readonly isOutnumbered: boolean
  /** An outdated store omits it. */
  readonly release?: string | undefined
}

export interface BeaconMessage {
  readonly replyTo: string
  /** Undefined in a client's query. */
  readonly beacon: Beacon | undefined
  readonly clientRelease?: string | undefined
}

export function encodeBeacon({ replyTo, beacon, clientRelease }: BeaconMessage): Uint8Array {
  if (beacon === undefined) return pack([FORMAT, replyTo, null, clientRelease])
  const { store, incarnation, session, sequence, identity, initialMembers, founders, hasDriver, isOutnumbered } = beacon
  const members = beacon.members.flatMap((member) => [member.id, member.incarnation])
  const sender = [store, incarnation, session, sequence, identity, STAGES.indexOf(beacon.stage)]
  const cluster = [initialMembers, founders, members, hasDriver, isOutnumbered]
  return pack([FORMAT, replyTo, [...sender, ...cluster, beacon.release]])
}

/** Returns undefined for invalid input or an unknown format. */
export function decodeBeacon(bytes: Uint8Array): BeaconMessage | undefined {
  const fields = FieldReader.unpack(bytes)
  if (fields.count() !== FORMAT) return undefined
  const replyTo = fields.text()
  const beacon = fields.optional(() => fields.nested(readBeacon))
  const clientRelease = readRelease(fields)
  return fields.failed || !REPLY_TOPIC.test(replyTo) ? undefined : { replyTo, beacon, clientRelease }
}

function readBeacon(fields: FieldReader): Beacon {
  const beacon = {
    store: fields.text(),
    incarnation: fields.text(),
    session: fields.count(),
    sequence: fields.count(),
    identity: fields.text(),
    stage: fields.choice(STAGES),
    initialMembers: fields.text(),
    founders: fields.flat(1, (item) => item.text()),
    members: fields.flat(2, (item) => ({ id: item.text(), incarnation: item.text() })),
    hasDriver: fields.flag(),
    isOutnumbered: fields.flag(),
    release: readRelease(fields),
  }
  // Both become parts of subjects or frame headers.
  if (!REPLY_TOPIC.test(BEACON_TOPICS.replyTo(beacon.store)) || !IDENTITY.test(beacon.identity)) fields.fail()
  return beacon
}

function readRelease(fields: FieldReader): string | undefined {
  return fields.optional(() => fields.text())
}

/** Incarnations are random, so two lists of stores that share one describe the same cluster. */
export function sharesIncarnation(one: Beacon['members'], other: Beacon['members']): boolean {
  const known = new Set(one.map(({ incarnation }) => incarnation))
  return other.some(({ incarnation }) => incarnation !== '' && known.has(incarnation))
}

/** Stands for the identity of a cluster that has none, by naming the incarnation of one of its stores. */
export function provisionalIdentity(incarnation: string): string {
  return `+${incarnation}`
}

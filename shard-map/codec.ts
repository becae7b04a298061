/**
 * Encodes maps, shards, stores and deltas as plain arrays that can be serialised as JSON or MessagePack. Decoders
 * validate every field and never throw: they return either the value or an `Unreadable`.
 *
 *   map    [1, version, placement shard or null, [shard, ...], [store, ...]]
 *   delta  [1, from, to, placement shard or null, [shard, ...], [shard id, ...], [store, ...], [store id, ...]]
 *   shard  [id, start, end or null, membership epoch, range epoch, [replica id, store, role, ...]]
 *   store  [id, address, [label, value, ...], incarnation, version, state]
 *
 * Roles and states are indexes into the append-only lists below. Keys are Latin-1 strings.
 */

import type { MapDelta } from './delta.ts'
import { violations } from './invariants.ts'
import { shown } from './shown.ts'
import type { Replica, ReplicaRole, Shard, ShardMap, StoreInfo } from './types.ts'

export type Plain = null | boolean | number | string | readonly Plain[]

/** A decoding failure and its reason. */
export interface Unreadable {
  readonly unreadable: string
}

/**
 * Whether a decoder returned a failure.
 *
 * @example
 * isUnreadable(mapFromPlain('text')) // true
 */
export function isUnreadable(value: object): value is Unreadable {
  return 'unreadable' in value
}

const FORMAT = 1
const ROLES: readonly ReplicaRole[] = ['voter', 'learner', 'incoming', 'outgoing']
const STATES: readonly StoreInfo['state'][] = ['registered', 'up', 'draining', 'decommissioning', 'gone']

/**
 * Encodes a map as a plain array.
 *
 * @example
 * const json = JSON.stringify(mapToPlain(map))
 */
export function mapToPlain(map: ShardMap): Plain {
  const placement = map.placement === undefined ? null : shardToPlain(map.placement)
  return [FORMAT, map.version, placement, map.shards.map(shardToPlain), map.stores.map(storeToPlain)]
}

/**
 * Decodes a map. Also rejects a well-formed map that violates an invariant; see `violations`.
 *
 * @example
 * const map = mapFromPlain(JSON.parse(json))
 * if (isUnreadable(map)) throw new Error(map.unreadable)
 */
export function mapFromPlain(plain: unknown): ShardMap | Unreadable {
  if (!isList(plain, 5)) return unreadable('a map must be an array of 5 elements')
  const [format, version, placementPlain, shardsPlain, storesPlain] = plain
  if (format !== FORMAT) return unreadable(`map of unknown format ${shown(format)}`)
  if (!isCount(version)) return unreadable('the map version must be a non-negative integer')
  const placement = optional(placementPlain, shardFromPlain)
  if (placement !== undefined && isUnreadable(placement)) return placement
  const shards = list(shardsPlain, shardFromPlain)
  if (isUnreadable(shards)) return shards
  const stores = list(storesPlain, storeFromPlain)
  if (isUnreadable(stores)) return stores
  const map: ShardMap = { version, placement, shards, stores }
  const [violation] = violations(map)
  return violation === undefined ? map : unreadable(`invalid map: ${violation}`)
}

/**
 * Encodes a delta as a plain array.
 *
 * @example
 * const json = JSON.stringify(deltaToPlain(deltaBetween(before, after)))
 */
export function deltaToPlain(delta: MapDelta): Plain {
  return [
    FORMAT,
    delta.from,
    delta.to,
    delta.placement === undefined ? null : shardToPlain(delta.placement),
    delta.shards.map(shardToPlain),
    delta.removedShards,
    delta.stores.map(storeToPlain),
    delta.removedStores,
  ]
}

/**
 * Decodes and validates a delta.
 *
 * @example
 * const delta = deltaFromPlain(JSON.parse(json))
 */
export function deltaFromPlain(plain: unknown): MapDelta | Unreadable {
  if (!isList(plain, 8)) return unreadable('a delta must be an array of 8 elements')
  const [format, from, to, placementPlain, shardsPlain, removedShards, storesPlain, removedStores] = plain
  if (format !== FORMAT) return unreadable(`delta of unknown format ${shown(format)}`)
  if (!isCount(from) || !isCount(to)) return unreadable('delta versions must be non-negative integers')
  const placement = optional(placementPlain, shardFromPlain)
  if (placement !== undefined && isUnreadable(placement)) return placement
  const shards = list(shardsPlain, shardFromPlain)
  if (isUnreadable(shards)) return shards
  const stores = list(storesPlain, storeFromPlain)
  if (isUnreadable(stores)) return stores
  if (!Array.isArray(removedShards) || !removedShards.every(isCount))
    return unreadable('removed shards must be an array of ids')
  if (!Array.isArray(removedStores) || !removedStores.every(isText))
    return unreadable('removed stores must be an array of ids')
  return { from, to, placement, shards, removedShards, stores, removedStores }
}

/**
 * Encodes a shard descriptor as a plain array.
 *
 * @example
 * const rows = map.shards.map(shardToPlain)
 */
export function shardToPlain(shard: Shard): Plain {
  const replicas: Plain[] = []
  for (const { id, store, role } of shard.replicas) replicas.push(id, store, ROLES.indexOf(role))
  return [shard.id, shard.start, shard.end ?? null, shard.epoch.membership, shard.epoch.range, replicas]
}

/**
 * Decodes a shard descriptor. Use `shardProblems` to check its invariants.
 *
 * @example
 * const shard = shardFromPlain([2, '', null, 1, 1, [10, 's1', 0]])
 */
export function shardFromPlain(plain: unknown): Shard | Unreadable {
  if (!isList(plain, 6)) return unreadable('a shard must be an array of 6 elements')
  const [id, start, endPlain, membership, range, replicasPlain] = plain
  const end = endPlain === null ? undefined : endPlain
  if (!isCount(id) || id < 1) return unreadable('a shard id must be a positive integer')
  if (!isKey(start) || !(end === undefined || isKey(end)))
    return unreadable(`the bounds of shard ${id} must be Latin-1 strings`)
  if (!isCount(membership) || !isCount(range)) return unreadable(`shard ${id} has an invalid epoch`)
  const replicas = replicasFromPlain(replicasPlain)
  if (isUnreadable(replicas)) return unreadable(`shard ${id}: ${replicas.unreadable}`)
  return { id, start, end, epoch: { membership, range }, replicas }
}

export function replicasToPlain(replicas: readonly Replica[]): Plain {
  return replicas.flatMap(({ id, store, role }): Plain[] => [id, store, ROLES.indexOf(role)])
}

export function replicasFromPlain(plain: unknown): readonly Replica[] | Unreadable {
  if (!Array.isArray(plain) || plain.length % 3 !== 0)
    return unreadable('replicas must be an array with 3 elements per replica')
  const replicas: Replica[] = []
  for (let i = 0; i < plain.length; i += 3) {
    const [id, store, code] = plain.slice(i, i + 3) as unknown[]
    const role = isCount(code) ? ROLES[code] : undefined
    if (!isCount(id) || !isText(store) || role === undefined)
      return unreadable(`the replica at position ${i / 3} is invalid`)
    replicas.push({ id, store, role })
  }
  return replicas
}

/**
 * Encodes a store descriptor as a plain array.
 *
 * @example
 * const rows = map.stores.map(storeToPlain)
 */
export function storeToPlain(store: StoreInfo): Plain {
  const labels = Object.entries(store.labels).flat()
  return [store.id, store.address, labels, store.incarnation, store.version, STATES.indexOf(store.state)]
}

/**
 * Decodes and validates a store descriptor.
 *
 * @example
 * const store = storeFromPlain(JSON.parse(json))
 */
export function storeFromPlain(plain: unknown): StoreInfo | Unreadable {
  if (!isList(plain, 6)) return unreadable('a store must be an array of 6 elements')
  const [id, address, labelsPlain, incarnation, version, code] = plain
  const state = isCount(code) ? STATES[code] : undefined
  if (!isText(id) || !isText(address) || !isText(incarnation) || !isText(version))
    return unreadable('the id, address, incarnation and version of a store must be strings')
  if (state === undefined) return unreadable(`store ${id} has an unknown state`)
  if (!Array.isArray(labelsPlain) || !labelsPlain.every(isText) || labelsPlain.length % 2 !== 0) {
    return unreadable(`the labels of store ${id} must be pairs of strings`)
  }
  // Object.fromEntries defines own properties, so a label named __proto__ cannot change the prototype.
  const labels = Object.fromEntries(
    labelsPlain.flatMap((name, i): [string, string][] => (i % 2 === 0 ? [[name, labelsPlain[i + 1] as string]] : [])),
  )
  return { id, address, labels, incarnation, version, state }
}

function list<T extends object>(plain: unknown, read: (item: unknown) => T | Unreadable): readonly T[] | Unreadable {
  if (!Array.isArray(plain)) return unreadable('shards and stores must be arrays')
  const items: T[] = []
  for (const item of plain) {
    const value = read(item)
    if (isUnreadable(value)) return value
    items.push(value)
  }
  return items
}

function optional<T>(plain: unknown, read: (item: unknown) => T): T | undefined {
  return plain === null ? undefined : read(plain)
}

function unreadable(reason: string): Unreadable {
  return { unreadable: reason }
}

function isList(value: unknown, length: number): value is readonly unknown[] {
  return Array.isArray(value) && value.length === length
}

function isText(value: unknown): value is string {
  return typeof value === 'string'
}

function isCount(value: unknown): value is number {
  // Negative zero does not round-trip through the encodings.
  return Number.isSafeInteger(value) && (value as number) >= 0 && !Object.is(value, -0)
}

/** A key is a Latin-1 string, with no code unit above 255. */
function isKey(value: unknown): value is string {
  if (typeof value !== 'string') return false
  for (let i = 0; i < value.length; i++) if (value.charCodeAt(i) > 0xff) return false
  return true
}

/**
 * Displays values that may be unknown, for unreachable stores and leaderless shards. An unknown value is never shown as
 * 0, and a last known value is marked as stale.
 */
import type { Shard, Store } from '../../api/shapes.ts'
import { type Child, h } from '../../dom/node.ts'
import { bytes, span } from '../format.ts'

export const UNKNOWN = '–'

export function known<Value>(value: Value | null, show: (value: Value) => string): string {
  return value === null ? UNKNOWN : show(value)
}

/** Sorts unknown values below zero. */
export function rank(value: number | null): number {
  return value ?? -1
}

type Size = 'bytes' | 'keys'

/** Falls back to the most advanced replica of a leaderless shard. Returns null if no replica is reachable. */
export function lastSize(shard: Shard, size: Size): number | null {
  return shard[size] ?? shard.lastKnown?.[size] ?? null
}

export function shardSize(shard: Shard, size: Size, show: (value: number) => string): Child {
  const value = lastSize(shard, size)
  const { lastKnown } = shard
  if (value === null || lastKnown === null || lastKnown === undefined) return known(value, show)
  return old(show(value), `Last known value from ${lastKnown.store}; no leader for ${span(lastKnown.ageSeconds)}`)
}

export function storeBytes({ bytes, lastKnown }: Store, show: (value: number) => string): Child {
  if (bytes !== null || lastKnown === null || lastKnown === undefined) return known(bytes, show)
  return old(show(lastKnown.bytes), `Last known value, ${span(lastKnown.ageSeconds)} ago`)
}

/** Includes the disk state only if space is short. */
export function diskText({ availableBytes, capacityBytes, state }: NonNullable<Store['disk']>): string {
  return `${bytes(availableBytes)} of ${bytes(capacityBytes)}${state === 'ample' ? '' : `, ${state}`}`
}

function old(value: string, reason: string): Child {
  return h('span.old', { title: reason }, value)
}

/** Formats a store's uptime, or how long it has been unreachable. */
export function upOrSilent({ state, answers, uptimeSeconds, lastKnown }: Store): string {
  if (answers) return `up ${known(uptimeSeconds, span)}`
  if (state === 'gone') return 'decommissioned'
  if (state === 'registered') return 'not joined yet'
  return lastKnown === null || lastKnown === undefined ? 'unreachable' : `unreachable for ${span(lastKnown.ageSeconds)}`
}

/** Sums the known values and counts the unknown ones. */
export function total(values: readonly (number | null)[]): { readonly sum: number; readonly unknown: number } {
  const found = values.filter((value) => value !== null)
  return { sum: found.reduce((sum, value) => sum + value, 0), unknown: values.length - found.length }
}

/** A sum with unknown parts is a lower bound, and unknown itself if that bound is 0. */
export function totalText(values: readonly (number | null)[], show: (value: number) => string): string {
  const { sum, unknown } = total(values)
  if (unknown === 0) return show(sum)
  return sum === 0 ? UNKNOWN : `≥ ${show(sum)}`
}

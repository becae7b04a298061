/**
 * Chooses transaction keys without a shard map. Single-shard groups are adjacent keys with the same first character,
 * which bootstrap never separates. Cross-shard groups are spread evenly over the key space.
 */
import { assert, type SeededRandom } from '../../src/base/index.ts'
import type { KeySpace } from './key-space.ts'

export interface TransactionShape {
  /** Keys per transaction. */
  readonly keys: number
  readonly place: 'one-shard' | 'several-shards'
  /** If true, all transactions share one key. Otherwise, concurrent transactions are disjoint. */
  readonly isHot: boolean
}

type KeyGroup = readonly number[]

export class TransactionKeys {
  /** Keys in each transaction. */
  readonly size: number
  /** The key groups of each lane. */
  readonly #groups: readonly (readonly KeyGroup[])[]
  readonly #random: SeededRandom

  /** Requires `hasEnoughKeys`. */
  constructor(keys: KeySpace, shape: TransactionShape, lanes: number, random: SeededRandom) {
    this.size = shape.keys
    this.#random = random
    const groups = groupsOf(keys, shape)
    assert(isEnough(groups, shape, lanes), `${keys.count} keys are too few for ${lanes} transactions of ${shape.keys}`)
    this.#groups = Array.from({ length: lanes }, (_, lane) =>
      shape.isHot ? groups : groups.filter((_group, i) => i % lanes === lane),
    )
  }

  /** The distinct key numbers of the lane's next transaction. */
  next(lane: number): KeyGroup {
    const groups = this.#groups[lane] as readonly KeyGroup[]
    return groups[this.#random.below(groups.length)] as KeyGroup
  }
}

/** Whether there are enough keys for `lanes` concurrent transactions. */
export function hasEnoughKeys(keys: KeySpace, shape: TransactionShape, lanes: number): boolean {
  return isEnough(groupsOf(keys, shape), shape, lanes)
}

function isEnough(groups: readonly KeyGroup[], { isHot }: TransactionShape, lanes: number): boolean {
  return groups.length >= (isHot ? 1 : lanes)
}

function groupsOf(keys: KeySpace, { keys: size, place, isHot }: TransactionShape): readonly KeyGroup[] {
  const ordered = Array.from({ length: keys.count }, (_, key) => key).sort((a, b) =>
    keys.text(a) < keys.text(b) ? -1 : 1,
  )
  const firstOf = (key: number): string => keys.text(key).charAt(0)
  const groups = place === 'one-shard' ? neighbours(ordered, size, firstOf) : apart(ordered, size)
  const hot = groups[0]?.[0]
  if (!isHot || hot === undefined) return groups
  const near = groups.filter(([first]) => place === 'several-shards' || firstOf(first as number) === firstOf(hot))
  return near.map(([, ...others]) => [hot, ...others])
}

/** Groups of `size` adjacent keys with the same first character. */
function neighbours(ordered: readonly number[], size: number, firstOf: (key: number) => string): KeyGroup[] {
  const groups: KeyGroup[] = []
  let group: number[] = []
  for (const key of ordered) {
    const [first] = group
    if (first !== undefined && firstOf(first) !== firstOf(key)) group = []
    group.push(key)
    if (group.length < size) continue
    groups.push(group)
    group = []
  }
  return groups
}

/** Groups of `size` keys that are as far apart as possible. */
function apart(ordered: readonly number[], size: number): KeyGroup[] {
  const distance = Math.floor(ordered.length / size)
  return Array.from({ length: distance }, (_, first) =>
    Array.from({ length: size }, (_key, i) => ordered[first + i * distance] as number),
  )
}

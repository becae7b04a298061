/**
 * The sharing score measures how poorly replicas are spread over failure domains; 0 is best. It counts the pairs of
 * replicas with the same value for each isolation label. One pair at a higher level, such as the zone, outweighs all
 * pairs at lower levels. A missing label matches nothing.
 */
import type { IndexedStore } from './index-entries.ts'

/** The radix per label. It must exceed the pair count, which holds for up to 11 replicas in one domain. */
const LEVEL = 64

/** The sharing score of a set of stores. */
export function sharingOf(stores: readonly IndexedStore[]): number {
  let sharing = 0
  for (let i = 1; i < stores.length; i++) sharing += sharingWith(stores[i] as IndexedStore, stores, i)
  return sharing
}

/** The score that `store` adds to the first `count` of `stores`. */
export function sharingWith(store: IndexedStore, stores: readonly IndexedStore[], count = stores.length): number {
  const { labelValues } = store
  let sharing = 0
  for (let level = 0; level < labelValues.length; level++) {
    sharing *= LEVEL
    const value = labelValues[level] as number
    if (value === 0) continue
    for (let i = 0; i < count; i++) if ((stores[i] as IndexedStore).labelValues[level] === value) sharing++
  }
  return sharing
}

/**
 * A lower bound on the score of `replicas` replicas on these stores, assuming an even spread over each label's values.
 * Labels are treated independently, so the bound may not be attainable.
 */
export function sharingMin(stores: Iterable<IndexedStore>, replicas: number, levels: number): number {
  const values = Array.from({ length: levels }, () => new Set<number>())
  const unlabelled = new Array<number>(levels).fill(0)
  for (const store of stores) {
    for (let level = 0; level < levels; level++) {
      const value = store.labelValues[level] ?? 0
      if (value === 0) unlabelled[level] = (unlabelled[level] ?? 0) + 1
      else values[level]?.add(value)
    }
  }
  let sharing = 0
  for (let level = 0; level < levels; level++) {
    const domains = (values[level]?.size ?? 0) + (unlabelled[level] ?? 0)
    sharing = sharing * LEVEL + pairsMin(replicas, domains)
  }
  return sharing
}

function pairsMin(replicas: number, domains: number): number {
  if (domains === 0) return 0
  const each = Math.floor(replicas / domains)
  const more = replicas % domains
  return (more * (each + 1) * each + (domains - more) * each * (each - 1)) / 2
}

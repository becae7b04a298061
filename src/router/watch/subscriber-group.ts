/** A group of subscribers that share a poll. Each receives the changes in its range that it has not seen yet. */
import { LIMITS } from '../../base/index.ts'
import {
  type Change,
  type ChangesSection,
  commonSpan,
  decodeChanges,
  InterestIndex,
  type KeySpan,
  positionAt,
  positionsWithin,
} from '../../protocol/index.ts'
import { bytesOfChanges, type Watcher } from './watcher.ts'

/** One watch's subscription to one shard. */
export interface Subscription {
  readonly watcher: Watcher
  readonly span: KeySpan
}

export class SubscriberGroup {
  readonly #subscriptions = new Set<Subscription>()
  readonly #index = new InterestIndex<Subscription>()

  get subscriptions(): ReadonlySet<Subscription> {
    return this.#subscriptions
  }

  /** A bounded list of spans that covers all subscriptions. */
  get spans(): readonly KeySpan[] {
    return this.#index.spans(LIMITS.changesSpansMax)
  }

  get distinctSpans(): readonly KeySpan[] {
    return this.#index.distinctSpans
  }

  /** Returns whether no other subscription has the same span. */
  add(subscription: Subscription): boolean {
    this.#subscriptions.add(subscription)
    return this.#index.add(subscription.span, subscription)
  }

  remove(subscription: Subscription): void {
    if (this.#subscriptions.delete(subscription)) this.#index.remove(subscription.span, subscription)
  }

  /**
   * Delivers a section. Removes and returns the subscriptions whose queue was full, which received none of it. Returns
   * undefined if the section is malformed.
   */
  deliver(section: ChangesSection): readonly Subscription[] | undefined {
    const changes = decodeChanges(section.changes)
    if (changes === undefined) return undefined
    // Subscriptions of the same span share one list, so the work is not the product of changes and watches.
    const wanted = new Map<ReadonlySet<Subscription>, Change[]>()
    for (const change of changes) {
      let own: Change | undefined
      this.#index.find(change.key, (subscriptions) => {
        own ??= copyOf(change)
        const list = wanted.get(subscriptions)
        if (list === undefined) wanted.set(subscriptions, [own])
        else list.push(own)
      })
    }
    const full: Subscription[] = []
    for (const [subscriptions, list] of wanted) {
      const bytes = bytesOfChanges(list)
      for (const subscription of subscriptions) {
        const span = commonSpan(section, subscription.span)
        const unseen = unseenBy(subscription, list)
        if (span === undefined || unseen.length === 0) continue
        if (!subscription.watcher.take(span, unseen, unseen === list ? bytes : bytesOfChanges(unseen)))
          full.push(subscription)
      }
    }
    for (const subscription of full) this.remove(subscription)
    return full
  }
}

/** `changes` must be in revision order. */
function unseenBy({ watcher: { positions }, span }: Subscription, changes: readonly Change[]): readonly Change[] {
  const first = changes[0]?.revision ?? 0
  if (positionsWithin(positions, span).every(({ revision }) => revision < first)) return changes
  return changes.filter(({ key, revision }) => revision > positionAt(positions, key))
}

/** Copies a change, so that a slow watcher does not keep the whole reply in memory. */
function copyOf(change: Change): Change {
  const { value, previous } = change
  return {
    ...change,
    value: value === undefined ? undefined : new Uint8Array(value),
    previous: previous === undefined ? undefined : new Uint8Array(previous),
  }
}

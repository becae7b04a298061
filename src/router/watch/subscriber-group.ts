/** A group of subscribers that share a poll. Each receives the changes in its range that it has not seen yet. */
import { LIMITS } from '../../base/index.ts'
import {
  type Change,
  type ChangesSection,
  commonSpan,
  decodeChanges,
  type KeySpan,
  positionAt,
} from '../../protocol/index.ts'
import { InterestIndex } from './interest-index.ts'
import type { Watcher } from './watcher.ts'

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

  add(subscription: Subscription): void {
    this.#subscriptions.add(subscription)
    this.#index.add(subscription.span, subscription)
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
    const wanted = new Map<Subscription, Change[]>()
    for (const change of changes) {
      let own: Change | undefined
      this.#index.find(change.key, (subscription) => {
        if (change.revision <= positionAt(subscription.watcher.positions, change.key)) return
        own ??= copyOf(change)
        const list = wanted.get(subscription)
        if (list === undefined) wanted.set(subscription, [own])
        else list.push(own)
      })
    }
    const full: Subscription[] = []
    for (const [subscription, list] of wanted) {
      const span = commonSpan(section, subscription.span)
      if (span === undefined || subscription.watcher.take(span, list)) continue
      this.remove(subscription)
      full.push(subscription)
    }
    return full
  }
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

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
export interface Member {
  readonly watcher: Watcher
  readonly span: KeySpan
}

export class SubscriberGroup {
  readonly #members = new Set<Member>()
  readonly #index = new InterestIndex<Member>()

  get members(): ReadonlySet<Member> {
    return this.#members
  }

  /** A bounded list of spans that covers all subscriptions. */
  get spans(): readonly KeySpan[] {
    return this.#index.spans(LIMITS.changesSpansMax)
  }

  add(member: Member): void {
    this.#members.add(member)
    this.#index.add(member.span, member)
  }

  remove(member: Member): void {
    if (this.#members.delete(member)) this.#index.remove(member.span, member)
  }

  /**
   * Delivers a section. Removes and returns the members whose queue was full, which received none of it. Returns
   * undefined if the section is malformed.
   */
  deliver(section: ChangesSection): readonly Member[] | undefined {
    const changes = decodeChanges(section.changes)
    if (changes === undefined) return undefined
    const wanted = new Map<Member, Change[]>()
    for (const change of changes) {
      let own: Change | undefined
      this.#index.find(change.key, (member) => {
        if (change.revision <= positionAt(member.watcher.positions, change.key)) return
        own ??= copyOf(change)
        const list = wanted.get(member)
        if (list === undefined) wanted.set(member, [own])
        else list.push(own)
      })
    }
    const full: Member[] = []
    for (const [member, list] of wanted) {
      const span = commonSpan(section, member.span)
      if (span === undefined || member.watcher.take(span, list)) continue
      this.remove(member)
      full.push(member)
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

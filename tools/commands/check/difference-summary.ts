/**
 * Describes a shard's differing records in a few words. Once revision counters have diverged, every later write differs
 * in its revision, so the keys whose values differ come first: they decide which store to keep.
 */

import { displayBound } from '../../cli/index.ts'
import { SHOWN_MAX } from './check-finding.ts'
import type { Difference } from './comparisons.ts'

export class DifferenceSummary {
  readonly #values = { count: 0, shown: [] as string[] }
  readonly #others = { count: 0, shown: [] as string[] }

  get records(): number {
    return this.#values.count + this.#others.count
  }

  add(difference: Difference): void {
    const values = new Set(difference.versions.map(({ record }) => record?.value))
    const kind = difference.metadataRow === null && values.size > 1 ? this.#values : this.#others
    if (kind.count++ < SHOWN_MAX) kind.shown.push(describe(difference))
  }

  get text(): string {
    if (this.records === 0) return 'the records are equal, but the revision counters, clocks or locks are not'
    const { count, shown } = this.#values.count > 0 ? this.#values : this.#others
    return [
      `differing values: ${this.#values.count}`,
      ...(this.#others.count > 0 ? [`differing only in revision, TTL or metadata: ${this.#others.count}`] : []),
      ...shown,
      ...(count > shown.length ? [`and ${count - shown.length} more`] : []),
    ].join('; ')
  }
}

function describe(difference: Difference): string {
  const { versions, metadataRow } = difference
  const descriptions = versions.map(({ store, record }) => {
    if (record === null) return `${store} lacks the key`
    const text = `${store} has ${record.revision === null ? 'a record' : `revision ${record.revision}`}`
    const peer = versions.find((other) => other.record?.revision === record.revision)?.record
    if (peer?.value !== record.value) return `${text} with another value`
    return peer.expiresAtMs === record.expiresAtMs ? text : `${text} with another TTL`
  })
  return `${displayBound(difference.key)}${metadataRow === null ? '' : ' (metadata)'}: ${descriptions.join(', ')}`
}

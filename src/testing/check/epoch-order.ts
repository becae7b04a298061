/**
 * Checks that shard epochs never decrease, within a process or across map versions. Equal range epochs must have equal
 * bounds, and equal membership epochs equal voters.
 */
import { type EpochView, type MapView, type Problem, type RangeView, type ReplicaView, replicaKey } from './views.ts'

export class EpochOrder {
  readonly #applied = new Map<string, EpochView>()
  readonly #ranges = new Map<string, RangeView>()
  readonly #voters = new Map<string, string>()
  readonly #mapped = new Map<number, EpochView>()
  #mapVersion = 0

  observe(view: ReplicaView): Problem {
    const { group, store, epoch } = view
    const key = replicaKey(view)
    const before = this.#applied.get(key)
    if (before?.membership === epoch.membership && before.range === epoch.range) return undefined
    this.#applied.set(key, { membership: epoch.membership, range: epoch.range })
    if (before !== undefined && isBehind(epoch, before))
      return `shard ${group} on ${store}: epoch ${text(epoch)} after ${text(before)}`
    return this.#sameRange(group, epoch, view.range, store) ?? this.#sameVoters(view)
  }

  /** Checks a shard map. Monotonicity is not checked for a version older than one already seen. */
  observeMap({ version, shards }: MapView): Problem {
    for (const shard of shards) {
      // Epoch 0 marks the remainder of a bootstrap shard whose child reported first.
      if (shard.epoch.range === 0) continue
      const before = this.#mapped.get(shard.id)
      if (version >= this.#mapVersion && before !== undefined && isBehind(shard.epoch, before))
        return `map ${version}: shard ${shard.id} has epoch ${text(shard.epoch)} after ${text(before)}`
      if (version >= this.#mapVersion) this.#mapped.set(shard.id, shard.epoch)
      const problem = this.#withinRange(shard.id, shard.epoch, shard, version)
      if (problem !== undefined) return problem
    }
    this.#mapVersion = Math.max(this.#mapVersion, version)
    return undefined
  }

  /** Unflushed entries are replayed after a restart, so the next process may start at an earlier epoch. */
  crashed(store: string): void {
    for (const key of this.#applied.keys()) if (key.endsWith(`/${store}`)) this.#applied.delete(key)
  }

  #sameRange(group: number, { range }: EpochView, { start, end }: RangeView, where: string): Problem {
    const name = `${group}/${range}`
    const known = this.#ranges.get(name)
    if (known === undefined) this.#ranges.set(name, { start, end })
    else if (known.start !== start || known.end !== end)
      return `shard ${group}: range epoch ${range} is ${bounds(known)}, and ${bounds({ start, end })} on ${where}`
    return undefined
  }

  /** The map may narrow a shard's range, from reports of other shards, before it learns the new epoch. */
  #withinRange(group: number, { range }: EpochView, { start, end }: RangeView, version: number): Problem {
    const known = this.#ranges.get(`${group}/${range}`)
    if (known === undefined) return undefined
    if (start >= known.start && (known.end === undefined || (end !== undefined && end <= known.end))) return undefined
    return `shard ${group}: range epoch ${range} is ${bounds(known)}, and ${bounds({ start, end })} in map ${version}`
  }

  #sameVoters({ group, store, epoch, voters }: ReplicaView): Problem {
    const members = [...voters].sort((a, b) => a - b).join(',')
    const name = `${group}/${epoch.membership}`
    const known = this.#voters.get(name)
    if (known === undefined) this.#voters.set(name, members)
    else if (known !== members)
      return `shard ${group}: membership epoch ${epoch.membership} has the voters ${known}, and ${members} on ${store}`
    return undefined
  }
}

function isBehind(epoch: EpochView, before: EpochView): boolean {
  return epoch.membership < before.membership || epoch.range < before.range
}

function bounds({ start, end }: RangeView): string {
  return `${JSON.stringify(start)} to ${end === undefined ? 'the end' : JSON.stringify(end)}`
}

function text({ membership, range }: EpochView): string {
  return `${membership}.${range}`
}

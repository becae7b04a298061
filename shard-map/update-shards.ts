/**
 * Merges shard descriptors reported by Raft groups into the map. Reports can be delayed, duplicated, reordered or sent
 * by deposed leaders, so conflicts are resolved by epoch.
 *
 * A newer report replaces its shard's descriptor and overrides overlapping shards with a lower range epoch, which
 * predate a split or merge. The remainder of such a shard keeps its stale epoch, so a router that uses it is corrected
 * by the store. The exception is epoch 1.1, which tells stores to bootstrap the shard: its remainder gets range epoch
 * 0, which no real shard has.
 *
 * For example, shard 5 [a,z) splits into 5 [a,m) and 9 [m,z). If 9 reports first, 5 is trimmed to [a,m). If 5 reports
 * first, [m,z) would be uncovered, so its report is rejected until 9 has reported.
 */
import { compareEpochs } from './epoch.ts'
import { shardProblems } from './invariants.ts'
import { covering, shardById, shardOverlaps, storeById } from './map.ts'
import { type Refusal, refuse, sameShard } from './shard.ts'
import { PLACEMENT_SHARD, type Shard, type ShardId, type ShardMap } from './types.ts'

/** A report that could not be merged into the map. */
export interface RejectedReport {
  readonly shard: ShardId
  readonly refusal: Refusal
}

/**
 * Merges as many reports as possible. Fails only if some are rejected and none is accepted. Stale and duplicate reports
 * are ignored; if there are no others, the same map object is returned. Usually takes one pass over the map, and is
 * quadratic in the number of reports at worst.
 *
 * @example
 * const result = updateShards(map, [left, right])
 */
export function updateShards(
  map: ShardMap,
  reports: readonly Shard[],
): { readonly ok: true; readonly map: ShardMap; readonly rejected: readonly RejectedReport[] } | Refusal {
  const rejected: RejectedReport[] = []
  const ids = new Set(reports.map((report) => report.id))
  let placement = map.placement
  let waiting: Shard[] = []
  for (const report of reports) {
    const classification = classifyReport(map, report, ids)
    if (classification === 'known') continue
    if (classification !== 'news') rejected.push({ shard: report.id, refusal: classification })
    else if (report.id === PLACEMENT_SHARD) placement = report
    else waiting.push(report)
  }
  let shards = map.shards
  const all = mergeReports(shards, waiting)
  if (!('ok' in all)) {
    shards = all
    waiting = []
  }
  // The batch does not fit as a whole. Try the reports individually until a pass accepts none.
  for (let before = -1; waiting.length > 0 && waiting.length !== before;) {
    before = waiting.length
    waiting = waiting.filter((report) => {
      const taken = mergeReports(shards, [report])
      if ('ok' in taken) return true
      shards = taken
      return false
    })
  }
  for (const report of waiting) {
    const refusal = mergeReports(shards, [report])
    if ('ok' in refusal) rejected.push({ shard: report.id, refusal })
  }
  const [first] = rejected
  if (placement !== map.placement || shards !== map.shards) {
    return { ok: true, map: { ...map, version: map.version + 1, placement, shards }, rejected }
  }
  return first === undefined ? { ok: true, map, rejected } : first.refusal
}

/** Classifies one report as new, already known or invalid. `ids` lists all shards in the batch. */
function classifyReport(map: ShardMap, report: Shard, ids: ReadonlySet<ShardId>): 'news' | 'known' | Refusal {
  const [problem] = shardProblems(report)
  if (problem !== undefined) return refuse('invalid', problem)
  const unknownReplica = report.replicas.find((replica) => storeById(map, replica.store) === undefined)
  if (unknownReplica !== undefined)
    return refuse('store-unknown', `shard ${report.id} is on unknown store ${unknownReplica.store}`)
  const known = shardById(map, report.id)
  if (known !== undefined) {
    const order = compareEpochs(report.epoch, known.epoch)
    if (order === 'older') return 'known'
    // At the same epoch the replicas must be equal, but a newer neighbour may have trimmed the range in the map.
    if (order === 'same' && sameShard({ ...report, start: known.start, end: known.end }, known)) return 'known'
    if (order !== 'newer') {
      const text = `${report.epoch.membership}.${report.epoch.range}`
      return refuse(
        'stale-epoch',
        `the report of shard ${report.id} at epoch ${text} conflicts with its known descriptor`,
      )
    }
  }
  if (report.id === PLACEMENT_SHARD) return 'news'
  if (map.shards.length === 0) return refuse('not-bootstrapped', 'the cluster has no shards yet')
  const conflicting = covering(map, report.start, report.end).find(
    (shard) => !ids.has(shard.id) && shard.epoch.range >= report.epoch.range,
  )
  if (conflicting === undefined) return 'news'
  return refuse(
    'overlap',
    `shard ${report.id} overlaps shard ${conflicting.id}, which is at range epoch ${conflicting.epoch.range}`,
  )
}

/** Merges new descriptors into the list. Returns the same list if there are none. */
function mergeReports(shards: readonly Shard[], newer: readonly Shard[]): readonly Shard[] | Refusal {
  if (newer.length === 0) return shards
  const byId = new Map(newer.map((shard) => [shard.id, shard]))
  if (byId.size !== newer.length) return refuse('invalid', 'the report contains a shard twice')
  const fastPath = sameRanges(shards, byId)
  if (fastPath !== undefined) return fastPath
  const kept: Shard[] = []
  for (const shard of shards) {
    if (byId.has(shard.id)) continue
    const above = newer.filter((report) => shardOverlaps(report, shard.start, shard.end))
    const conflicting = above.find((report) => report.epoch.range <= shard.epoch.range)
    if (conflicting !== undefined) return refuse('overlap', `shard ${conflicting.id} overlaps shard ${shard.id}`)
    const rest = remainder(shard, above)
    if (rest !== undefined) kept.push(rest)
  }
  return covered([...kept, ...newer])
}

/** Sorts the shards and checks that they cover every key exactly once. */
function covered(unordered: readonly Shard[]): readonly Shard[] | Refusal {
  const shards = [...unordered].sort((a, b) => (a.start < b.start ? -1 : 1))
  let end: string | undefined = ''
  for (const shard of shards) {
    if (end === undefined || shard.start < end) return refuse('overlap', `shard ${shard.id} overlaps another report`)
    if (shard.start > end) return refuse('uncovered', `no shard would cover the keys before shard ${shard.id}`)
    end = shard.end
  }
  return end === undefined ? shards : refuse('uncovered', 'no shard would cover the end of the key space')
}

/** Fast path for reports that change no range; it copies the list once. Returns undefined for other reports. */
function sameRanges(shards: readonly Shard[], byId: ReadonlyMap<ShardId, Shard>): readonly Shard[] | undefined {
  let found = 0
  for (const shard of shards) {
    const report = byId.get(shard.id)
    if (report === undefined) continue
    if (report.start !== shard.start || report.end !== shard.end) return undefined
    found++
  }
  return found === byId.size ? shards.map((shard) => byId.get(shard.id) ?? shard) : undefined
}

/**
 * Returns the part of `shard` that the overlapping reports leave: the lower part, or else the upper one. Only one part
 * can keep the id. If both remain, the coverage check rejects the resulting gap.
 */
function remainder(shard: Shard, above: readonly Shard[]): Shard | undefined {
  if (above.length === 0) return shard
  const { epoch } = shard
  const isFirst = epoch.membership === 1 && epoch.range === 1
  return fragment(isFirst ? { ...shard, epoch: { membership: 1, range: 0 } } : shard, above)
}

function fragment(shard: Shard, above: readonly Shard[]): Shard | undefined {
  const ordered = [...above].sort((a, b) => (a.start < b.start ? -1 : 1))
  const first = ordered[0] as Shard
  const last = ordered.at(-1) as Shard
  if (shard.start < first.start) return { ...shard, end: first.start }
  if (last.end !== undefined && (shard.end === undefined || last.end < shard.end)) return { ...shard, start: last.end }
  return undefined
}

import { type HandRequest, locate, type Shard, type ShardMap, shardById } from '../../../shard-map/index.ts'
import { type ErrorValue, errorValue } from '../../protocol/index.ts'
import type { LeaderCalls } from '../leader-calls.ts'
import { type GroupState, queryGroup } from '../query-group.ts'

/**
 * Refreshes the leaders and descriptors of the affected shards before a manual operator or its dry run is planned. A
 * request is therefore never rejected, or reported as already satisfied, because of stale heartbeat data.
 */
export type LedGroup = GroupState & { readonly kind: 'led' }

export type RefreshResult =
  | { readonly kind: 'led'; readonly groups: readonly LedGroup[] }
  | { readonly kind: 'refused'; readonly error: ErrorValue }
  /** An election is in progress, and the caller should retry. */
  | { readonly kind: 'not-yet'; readonly error: ErrorValue }

const TIMEOUT_MS = 1_000

/** Calls `done` once. An unknown shard is not an error here; the planner reports it. */
export function refreshGroups(
  request: HandRequest,
  map: ShardMap,
  calls: Pick<LeaderCalls, 'callStore' | 'isAbsent'>,
  done: (result: RefreshResult) => void,
): void {
  const shards = subjectsOf(request, map)
  const responses = new Map<Shard, GroupState>()
  if (shards.length === 0) done({ kind: 'led', groups: [] })
  for (const shard of shards) {
    queryGroup(shard, calls, TIMEOUT_MS, (response) => {
      responses.set(shard, response)
      if (responses.size === shards.length) done(summarise(responses))
    })
  }
}

function subjectsOf(request: HandRequest, map: ShardMap): readonly Shard[] {
  const shard = shardById(map, request.shard)
  if (shard === undefined) return []
  if (request.kind !== 'merge') return [shard]
  const atEnd = shard.end === undefined ? undefined : locate(map, shard.end)
  const other = request.with === undefined ? atEnd : shardById(map, request.with)
  return other === undefined || other === shard ? [shard] : [shard, other]
}

function summarise(responses: ReadonlyMap<Shard, GroupState>): RefreshResult {
  const groups: LedGroup[] = []
  for (const [{ id: shard }, response] of responses) {
    if (response.kind === 'led') groups.push(response)
    else if (response.kind === 'merged') {
      const message = `there is no shard ${shard}: it was merged into shard ${response.into}`
      return refused(errorValue('SHARD_NOT_FOUND', message, { shard, hint: 'flotilla shard ls', retryable: false }))
    } else if (response.isLost) return refused(errorValue('QUORUM_LOST', response.reason, { shard }))
    else {
      const hint = `retry shortly, or inspect its replicas: flotilla shard show ${shard}`
      return { kind: 'not-yet', error: errorValue('NOT_READY', response.reason, { shard, hint }) }
    }
  }
  return { kind: 'led', groups }
}

function refused(error: ErrorValue): RefreshResult {
  return { kind: 'refused', error }
}

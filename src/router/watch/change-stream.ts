/**
 * The change stream of backups and mirrors. A reader fetches the current position of a range, and then the changes
 * between its own position and that one. Only shards that have changed are polled, and the router keeps no state.
 */
import type { Shard } from '../../../shard-map/index.ts'
import { LIMITS, present } from '../../base/index.ts'
import {
  type Change,
  type ChangesSection,
  commonSpan,
  decodeChanges,
  errorValue,
  FlotillaError,
  type KeySpan,
  type Positions,
  positionAt,
  positionsWithin,
  raiseWithin,
} from '../../protocol/index.ts'
import type { BarrierRounds } from '../read-snapshots/barrier-rounds.ts'
import { closeParts } from '../read-snapshots/leader-requests.ts'
import { fetchRevisions, takeSnapshot } from '../read-snapshots/take-snapshot.ts'
import { deadlineOf, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import { withinDeadline } from '../slow-link.ts'
import type { CallOptions, ChangesPage, PositionConsistency, StreamPosition } from '../types.ts'
import { partsOf, positionsReach } from './compare-tokens.ts'
import { pollChanges } from './poll-changes.ts'
import { decodeToken, encodeToken } from './watch-token.ts'

const PARALLEL_POLLS = 8
const POLL_BYTES = LIMITS.changesBytesMax / 2
/** No further poll is started for a page of this size or age. */
const PAGE_BYTES = 2 * LIMITS.changesBytesMax
const PAGE_MS = 1_000

export async function fetchPosition(
  context: RoutingContext,
  rounds: BarrierRounds,
  range: KeySpan,
  consistency: PositionConsistency,
  options: CallOptions,
): Promise<StreamPosition> {
  const deadlineMs = deadlineOf(context, options)
  // This also starts the history, and finds the leaders before a snapshot delays any write.
  const revisions = fetchRevisions(context, range, consistency === 'linearizable', options)
  let parts = await withinDeadline(context, deadlineMs, revisions)
  if (consistency === 'snapshot') {
    const isBackup = range.start === '' && range.end === undefined
    const taking = takeSnapshot(context, rounds, range, until(context, { ...options, isBackup }, deadlineMs))
    parts = await withinDeadline(context, deadlineMs, taking, (late) => closeParts(context, late))
    closeParts(context, parts)
  }
  const cuts = parts.map(({ pinned }) => present(pinned.cut, 'the revisions of a store'))
  const shards = cuts.flatMap((cut) => cut.shards).sort((one, other) => (one.start < other.start ? -1 : 1))
  return {
    position: tokenOf(range, positionsWithin(shards, range)),
    clockMs: Math.min(...cuts.map(({ clusterMs }) => clusterMs)) + LIMITS.ttlGraceMs,
  }
}

export async function fetchChanges(
  context: RoutingContext,
  range: KeySpan,
  tokens: { readonly from: string; readonly to: string },
  options: CallOptions,
): Promise<ChangesPage> {
  const { timeoutMs, signal } = options
  const deadlineMs = deadlineOf(context, options)
  const [from, to] = [positionsOf(range, tokens.from), positionsOf(range, tokens.to)]
  await context.refresher.whenKnown(timeoutMs)
  const readers = context.cache.covering(range.start, range.end).map((shard) => new ShardReader(shard, range, from, to))
  const untilMs = context.clock.nowMs() + PAGE_MS
  const changes: Change[] = []
  let bytes = 0
  let hasFailed = false
  const isWanted = (): boolean => !hasFailed && signal?.aborted !== true
  const pending = readers.values()
  const poller = async (): Promise<void> => {
    for (const reader of pending)
      while (reader.hasMore && isWanted() && bytes < PAGE_BYTES && context.clock.nowMs() < untilMs)
        for (const section of await reader.poll(context, isWanted)) {
          bytes += section.changes.length
          reader.consume(section, changes)
        }
  }
  try {
    await withinDeadline(context, deadlineMs, Promise.all(Array.from({ length: PARALLEL_POLLS }, poller)))
  } catch (error) {
    hasFailed = true
    throw error
  }
  return {
    position: tokenOf(
      range,
      readers.flatMap(({ at }) => at),
    ),
    changes,
  }
}

/** Advances one shard's part of a position, but never beyond the goal. */
class ShardReader {
  at: Positions
  readonly #shard: Shard
  readonly #span: KeySpan
  readonly #goal: Positions
  #hasMoved = false

  constructor(shard: Shard, range: KeySpan, from: Positions, to: Positions) {
    this.#shard = shard
    this.#span = present(commonSpan(shard, range), 'the part of the range in a shard')
    this.at = positionsWithin(from, this.#span)
    this.#goal = positionsWithin(to, this.#span)
  }

  /** After a split or merge, the next page continues with the new shards. */
  get hasMore(): boolean {
    return !this.#hasMoved && !positionsReach(this.#span, this.at, this.#goal)
  }

  async poll(context: RoutingContext, isWanted: () => boolean): Promise<readonly ChangesSection[]> {
    const feed = context.random.below(2 ** 22) * 2 ** 31 + context.random.below(2 ** 31)
    const request = {
      feed,
      withPrevious: false,
      withExpiry: true,
      bytesMax: POLL_BYTES,
      waitMs: 0,
      after: this.at,
      spans: [this.#span],
    } as const
    const result = await pollChanges(context, this.#shard, request, isWanted, () => {})
    if ('error' in result) throw new FlotillaError(result.error)
    this.#hasMoved = result.kind === 'moved'
    return result.kind === 'changes' ? result.reply.sections : []
  }

  consume(section: ChangesSection, changes: Change[]): void {
    for (const change of present(decodeChanges(section.changes), 'valid changes'))
      if (change.revision <= positionAt(this.#goal, change.key)) changes.push(change)
    for (const goal of partsOf(this.#goal, this.#span)) {
      const part = commonSpan(goal, section)
      if (part !== undefined)
        this.at = raiseWithin(this.at, part, Math.min(goal.revision, section.revision), this.#span.end)
    }
  }
}

function positionsOf(range: KeySpan, token: string): Positions {
  const positions = decodeToken(range, token)
  if (positions?.every(({ revision }) => revision >= 0)) return positions
  throw new FlotillaError(errorValue('INVALID_ARGUMENT', 'the position is invalid or belongs to another range'))
}

function tokenOf(range: KeySpan, positions: Positions): string {
  return encodeToken(
    range,
    positions.filter(({ revision }, index) => revision !== positions[index - 1]?.revision),
  )
}

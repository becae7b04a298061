/** Writes sorted puts as ingest commands, shard by shard, at the pace that each leader admits. */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS, present, rangeContains } from '../../base/index.ts'
import { blockOf, encodeKvCommand, type KvOperation } from '../../machine/index.ts'
import { type ErrorValue, FlotillaError } from '../../protocol/index.ts'
import { send } from '../read-snapshots/leader-requests.ts'
import { deadlineOf, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import { scatter } from '../scatter.ts'
import type { CallOptions } from '../types.ts'
import { resultsOf } from '../write-shapes.ts'

type Put = KvOperation & { readonly kind: 'put' }

const ADMISSION_MS = 2_000
const RETRY_MS = 200

export async function ingest(context: RoutingContext, puts: readonly Put[], options: CallOptions): Promise<void> {
  const deadlineMs = deadlineOf(context, options)
  await context.refresher.whenKnown(options.timeoutMs)
  // Wait for all runs, so that none is still being sent when the caller retries.
  const results = await Promise.allSettled(
    runsOf(context, puts).map(async (run) => {
      const bytes = run.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
      await admit(context, present(run[0], 'a put').key, bytes, deadlineMs)
      await writeBlock(context, run, until(context, options, deadlineMs))
    }),
  )
  const failed = results.find((result) => result.status === 'rejected')
  if (failed === undefined) return
  if (!(failed.reason instanceof FlotillaError)) throw failed.reason
  const { code, message, retryable, outcome } = failed.reason
  // Other puts may have been applied. Repeating them is harmless.
  throw new FlotillaError({ code, message, outcome: 'unknown', retryable: retryable || outcome === 'unknown' })
}

async function writeBlock(context: RoutingContext, puts: readonly Put[], options: CallOptions): Promise<void> {
  const errors = await scatter<Put, ErrorValue | undefined, 'write'>(context, {
    items: puts,
    keyOf: ({ key }) => key,
    isRead: false,
    anyReplica: false,
    options,
    request: ({ id, epoch: { range: rangeEpoch } }, part) => {
      const command = encodeKvCommand({ kind: 'ingest', rangeEpoch, block: blockOf(part) })
      return { kind: 'write', shard: id, rangeEpoch, command }
    },
    results: (reply, { positions }) => {
      // This throws if the command was malformed. The reply has no result per record.
      resultsOf(reply.result)
      return positions.map(() => undefined)
    },
    failed: (error) => error,
  })
  const failure = errors.find((error) => error !== undefined)
  if (failure !== undefined) throw new FlotillaError(failure)
}

/** Divides each shard's puts evenly, because a store would take a short remainder for a foreground write. */
function runsOf({ cache }: RoutingContext, puts: readonly Put[]): (readonly Put[])[] {
  const runs: (readonly Put[])[] = []
  for (let from = 0, to = 0; from < puts.length; from = to) {
    const shard = present(cache.locate((puts[from] as Put).key), 'the shard of a key')
    while (to < puts.length && rangeContains(shard, (puts[to] as Put).key)) to++
    const length = Math.ceil((to - from) / Math.ceil((to - from) / LIMITS.batchOpsMax))
    for (let at = from; at < to; at += length) runs.push(puts.slice(at, Math.min(to, at + length)))
  }
  return runs
}

/** Admission is advisory: the write proceeds if the leader is unknown or unreachable. */
async function admit(context: RoutingContext, key: Key, bytes: number, deadlineMs: number): Promise<void> {
  const { clock, cache } = context
  for (;;) {
    const shard = cache.locate(key)
    const leader = shard && cache.leaderOf(shard.id)
    if (shard === undefined || leader === undefined) return
    const timeoutMs = Math.min(ADMISSION_MS, deadlineMs - clock.nowMs())
    const reply = await send(context, leader, { kind: 'admit-ingest', bytes, shard: shard.id }, timeoutMs, timeoutMs)
    if (typeof reply === 'string' || reply.kind !== 'error' || reply.error.code !== 'OVERLOADED') return
    if (clock.nowMs() + ADMISSION_MS >= deadlineMs) throw new FlotillaError(reply.error)
    if (!(await context.backoffs.pause(RETRY_MS))) throw new FlotillaError(reply.error)
  }
}

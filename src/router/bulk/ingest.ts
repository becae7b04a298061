/**
 * Writes a sorted run of puts, shard by shard, at the pace that each leader admits. The puts travel as ordinary log
 * commands, so replication, locks, TTLs and watches apply to them, and older stores accept them.
 */
import type { Key } from '../../../shard-map/index.ts'
import { present } from '../../base/index.ts'
import type { KvOperation } from '../../machine/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { deadlineOf, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import { contains } from '../scatter.ts'
import { send } from '../snapshot/take-snapshot.ts'
import type { CallOptions, Router } from '../types.ts'

type Put = KvOperation & { readonly kind: 'put' }

/** Every release accepts a command of this length, and applying it takes only a few milliseconds. */
const COMMAND_PUTS_MAX = 1_000
const ADMISSION_MS = 2_000
const RETRY_MS = 200

export async function ingest(
  context: RoutingContext,
  router: Pick<Router, 'batch'>,
  puts: readonly Put[],
  options: CallOptions,
): Promise<void> {
  const deadlineMs = deadlineOf(context, options)
  await context.refresher.whenKnown(options.timeoutMs)
  const write = async (run: readonly Put[]): Promise<void> => {
    const bytes = run.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    await admit(context, present(run[0], 'a put').key, bytes, deadlineMs)
    for (const result of await router.batch(run, { ...until(context, options, deadlineMs), atomic: false }))
      if (!result.ok) throw new FlotillaError(result.error)
  }
  // Wait for all runs, so that none is still being sent when the caller retries.
  const results = await Promise.allSettled(runsOf(context, puts).map(write))
  const failed = results.find((result) => result.status === 'rejected')
  if (failed === undefined) return
  if (!(failed.reason instanceof FlotillaError)) throw failed.reason
  const { code, message, retryable, outcome } = failed.reason
  // Other puts may have been applied. Repeating them is harmless.
  throw new FlotillaError({ code, message, outcome: 'unknown', retryable: retryable || outcome === 'unknown' })
}

/** Divides each shard's puts evenly, because a store would take a short remainder for a foreground write. */
function runsOf({ view }: RoutingContext, puts: readonly Put[]): (readonly Put[])[] {
  const runs: (readonly Put[])[] = []
  for (let from = 0, to = 0; from < puts.length; from = to) {
    const shard = present(view.locate((puts[from] as Put).key), 'the shard of a key')
    while (to < puts.length && contains(shard, (puts[to] as Put).key)) to++
    const length = Math.ceil((to - from) / Math.ceil((to - from) / COMMAND_PUTS_MAX))
    for (let at = from; at < to; at += length) runs.push(puts.slice(at, Math.min(to, at + length)))
  }
  return runs
}

/** Admission is advisory: the write proceeds if the leader is unknown, unreachable or of an older release. */
async function admit(context: RoutingContext, key: Key, bytes: number, deadlineMs: number): Promise<void> {
  const { clock, view } = context
  for (;;) {
    const shard = view.locate(key)
    const leader = shard && view.leaderOf(shard.id)
    if (shard === undefined || leader === undefined) return
    const timeoutMs = Math.min(ADMISSION_MS, deadlineMs - clock.nowMs())
    const reply = await send(context, leader, { kind: 'admit-ingest', bytes, shard: shard.id }, timeoutMs)
    if (typeof reply === 'string' || reply.kind !== 'error' || reply.error.code !== 'OVERLOADED') return
    if (clock.nowMs() + ADMISSION_MS >= deadlineMs) throw new FlotillaError(reply.error)
    await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve))
  }
}

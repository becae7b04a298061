/**
 * Pre-splits and scatters the target of a bulk load. Empty shards move almost for free, whereas loaded ones would first
 * fill the same few stores and then be copied. It is only an optimisation, so a failure causes a warning.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { OperatorDocument, StoreDocument } from '../../../src/gateway/documents/index.ts'
import { CliError, EXIT, type HttpClient, parseResponse, type Session, write } from '../../cli/index.ts'
import { pause } from '../../cli/retry.ts'
import { boundsOfShard, dataShards } from '../../cli/shard-ranges.ts'
import { jsonKeyOf } from '../keys.ts'
import { inParallel } from './parallel.ts'
import { planScatter } from './scatter-plan.ts'

/** The data planned for each shard: below the default size for a split, and well above that for a merge. */
export const SHARD_BYTES = 72 * 1024 * 1024
/** Larger shards are not worth moving before the load. */
const EMPTY_BYTES_MAX = 1024 * 1024
const CONCURRENCY = 8
const WAIT_MS = 30_000
/** The schedulers also act on the new shards, so an operator may conflict with one of theirs. */
const FAILED_ROUNDS_MAX = 4
const RETRY_MS = 500

/** `cuts` must be in ascending order. Does nothing without the `admin` role. */
export async function presplit(session: Session, cuts: readonly Key[], interrupted = (): void => {}): Promise<void> {
  if (cuts.length === 0) return
  try {
    for (const round of [splitRound, scatterRound]) await repeat(session, () => round(session, cuts, interrupted))
  } catch (error) {
    if (!(error instanceof CliError) || error.exitCode === EXIT.interrupted) throw error
    if (error.code === 'PERMISSION_DENIED') return
    await write(session.context.stderr, `warning: the shards were not fully split and scattered: ${error.message}\n`)
  }
}

/** Repeats `round` until it returns true. */
async function repeat({ context }: Session, round: () => Promise<boolean>): Promise<void> {
  for (let failures = 0; ; ) {
    try {
      if (await round()) return
    } catch (error) {
      if (!(error instanceof CliError) || error.exitCode === EXIT.interrupted) throw error
      if (error.code === 'PERMISSION_DENIED' || ++failures === FAILED_ROUNDS_MAX) throw error
      await pause(context, RETRY_MS)
    }
  }
}

/** Splits each shard at its median cut, so the number of rounds is logarithmic. */
async function splitRound(session: Session, cuts: readonly Key[], interrupted: () => void): Promise<boolean> {
  const splits = (await dataShards(session)).flatMap((shard) => {
    const [start, end] = boundsOfShard(shard)
    const inside = cuts.filter((cut) => cut > start && (end === undefined || cut < end))
    const key = inside[inside.length >> 1]
    return key === undefined ? [] : [{ shard: shard.id, key }]
  })
  await inParallel(session, splits, CONCURRENCY, ({ shard, key }, { client }) => {
    interrupted()
    return operate(client, shard, 'split', jsonKeyOf(key))
  })
  return splits.length === 0
}

async function scatterRound(session: Session, cuts: readonly Key[], interrupted: () => void): Promise<boolean> {
  const { stores } = (await session.getJson<{ stores: readonly StoreDocument[] }>('/admin/stores')).document
  const bounds = new Set<Key | undefined>(cuts)
  const shards = (await dataShards(session))
    .filter((shard) => (shard.bytes ?? 0) <= EMPTY_BYTES_MAX && boundsOfShard(shard).some((key) => bounds.has(key)))
    .map(({ id, replicas }) => ({
      id,
      voters: replicas.flatMap(({ store, role }) => (role === 'voter' ? [store] : [])),
    }))
  const usable = stores.filter(({ state, disk }) => state === 'up' && (disk?.state ?? 'ample') === 'ample')
  await inParallel(session, planScatter(shards, usable), CONCURRENCY, async ({ shard, moves, leader }, { client }) => {
    interrupted()
    for (const move of moves) await operate(client, shard, 'move', move)
    await operate(client, shard, 'transfer-leader', { store: leader })
  })
  return true
}

async function operate(client: HttpClient, shard: number, action: string, fields: object): Promise<void> {
  const { body } = await client.send({
    method: 'POST',
    path: `/admin/shards/${shard}/${action}?wait=${WAIT_MS}ms`,
    headers: { 'Content-Type': 'application/json' },
    body: Buffer.from(JSON.stringify(fields), 'utf8'),
    extraMs: WAIT_MS,
  })
  const { state, error } = parseResponse<OperatorDocument>(body.toString('utf8'))
  if (state !== 'finished') throw new CliError(EXIT.failed, 'ABORTED', `${action} of shard ${shard}: ${error ?? state}`)
}

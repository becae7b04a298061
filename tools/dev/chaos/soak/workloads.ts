/** One workload per feature. Each keeps a bounded amount of data under `soak/`, and asserts its own invariant. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../../src/base/index.ts'
import type { Client } from '../../../../src/client/index.ts'
import { FlotillaError } from '../../../../src/protocol/index.ts'
import { Queue } from '../../../../src/recipes/index.ts'
import { poll } from '../../cluster/poll.ts'
import { keyOfBound } from '../keys.ts'
import { sequence } from './machine.ts'

/** The result of a step that violated no invariant but completed no work, such as a wait for a lock that timed out. */
export const IDLE = Symbol('idle')

export interface Workload {
  readonly name: string
  readonly pauseMs: number
  /** Is repeated after an outage. Any result other than `IDLE` counts as progress. */
  step(): Promise<unknown>
  /** Runs on the healed cluster, after the last step of every workload. */
  check?(): Promise<unknown>
}

export const BANK = 'soak/bank/'
const ACCOUNTS = 10
const SETTLE_MS = 60_000
const VALUE_KEYS = 64
const SEQUENCE_KEY = 'soak/sequence'

export function isOutage(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && (error.retryable || error.outcome === 'unknown')
}

export function featureWorkloads(db: Client, random: SeededRandom): Workload[] {
  return [
    verifiedPuts(db, random.fork()),
    ...bank(db, random.fork()),
    ...jobs(db),
    ...locks(db),
    ...machine(db),
    expiry(db),
  ]
}

/** Values of 1 byte to 1 MiB. A key must return its last value, however long ago that was written. */
function verifiedPuts(db: Client, random: SeededRandom): Workload {
  const stored = new Map<string, Buffer>()
  let round = 0
  let pending: Buffer | undefined
  const verify = async (key: string): Promise<void> => {
    const found = (await db.get(key)) ?? Buffer.alloc(0)
    assert((stored.get(key) ?? Buffer.alloc(0)).equals(found), `${key} has a wrong value`)
  }
  return {
    name: 'value',
    pauseMs: 250,
    async step() {
      const key = `soak/values/${round % VALUE_KEYS}`
      if (pending === undefined) await verify(key)
      pending ??= randomBytes(2 ** random.between(0, 20))
      await db.put(key, pending, { idempotencyKey: `value-${round}` })
      stored.set(key, pending)
      pending = undefined
      round++
    },
    check: () => Promise.all([...stored.keys()].map(verify)),
  }
}

export async function assertBalanced(accounts: AsyncIterable<{ readonly value: Uint8Array }>): Promise<number> {
  const balances: number[] = []
  for await (const { value } of accounts) balances.push(Number(Buffer.from(value).toString()))
  assert.equal(
    balances.reduce((sum, balance) => sum + balance, 0),
    0,
    `the balances are ${balances.join(', ')}`,
  )
  return balances.length
}

function bank(db: Client, random: SeededRandom): Workload[] {
  const transfer = () =>
    db.json<number>().transact(async (tx) => {
      const amount = random.between(1, 100)
      for (const delta of [amount, -amount]) {
        const key = BANK + random.below(ACCOUNTS)
        tx.put(key, ((await tx.get(key)) ?? 0) + delta)
      }
    })
  const audit = async (): Promise<unknown> => {
    const snapshot = await db.snapshot({ prefix: BANK })
    return await assertBalanced(snapshot.scan())
      .then((accounts) => (accounts === 0 ? IDLE : accounts))
      .catch(ignoring('SNAPSHOT_LOST'))
      .finally(() => snapshot.close())
  }
  return [
    { name: 'transfer', pauseMs: 100, step: transfer },
    { name: 'snapshot', pauseMs: 2_000, step: audit },
  ]
}

/** Job n adds n to a counter in the transaction that completes it, so a lost or repeated job changes the sum. */
function jobs(db: Client): Workload[] {
  const queue = new Queue(db, 'soak/jobs')
  let pushed = 0
  const push = async (): Promise<void> => {
    await queue.push(String(pushed + 1), { idempotencyKey: `job-${pushed}`, delay: pushed % 10 === 0 ? 500 : 0 })
    pushed++
  }
  const work = async (): Promise<unknown> => {
    const job = await queue.take({ ttl: 10, wait: 1_000 })
    if (job === undefined) return IDLE
    try {
      return await db.transact(async (tx) => {
        tx.increment('soak/sum', Number(Buffer.from(job.value).toString()))
        await job.doneIn(tx)
      })
    } catch (error) {
      await job.giveBack()
      return ignoring('PRECONDITION_FAILED')(error)
    }
  }
  const check = async (): Promise<void> => {
    await poll('the queue drains', SETTLE_MS, async () => {
      await work()
      return Object.values(await queue.counts()).every((count) => count === 0)
    })
    assert.equal(await db.json().get('soak/sum'), (pushed * (pushed + 1)) / 2)
  }
  return [
    { name: 'push', pauseMs: 300, step: push, check },
    { name: 'job', pauseMs: 0, step: work },
  ]
}

/** Only the lock protects this read-modify-write, so two holders would write the same number. */
function locks(db: Client): Workload[] {
  const written = new Set<number>()
  const step = async (): Promise<void> => {
    await using lock = await db.lock('soak/lock', { ttl: 10 })
    const next = ((await db.json<number>().get('soak/guarded')) ?? 0) + 1
    await db.put('soak/guarded', String(next), { ifHolding: lock })
    assert(!written.has(next), `two lock holders wrote ${next}`)
    written.add(next)
  }
  const holder = { name: 'lock', pauseMs: 300, step: () => step().catch(ignoring('PRECONDITION_FAILED')) }
  return [holder, holder]
}

/** A machine counts its commands, and a watch must deliver every count, unless it reports a lost history. */
function machine(db: Client): Workload[] {
  let executed = 0
  let seen: number | undefined
  /** Excludes the initial value, which is also delivered after each restart. */
  let changes = 0
  let from: string | undefined
  const execute = async (): Promise<void> => {
    const idempotencyKey = `command-${executed}`
    assert.equal(await db.execute(sequence, SEQUENCE_KEY, null, { idempotencyKey }), executed + 1)
    executed++
  }
  const watch = async (): Promise<void> => {
    const signal = AbortSignal.timeout(5_000)
    for await (const event of db
      .json<number>()
      .watch({ key: SEQUENCE_KEY, initial: true, signal, ...(from && { from }) })) {
      from = event.token
      if (event.type === 'restart') seen = undefined
      if (event.type !== 'put') continue
      if (seen !== undefined) {
        assert.equal(event.value, seen + 1, `the watch delivered ${event.value} after ${seen}`)
        changes++
      }
      seen = event.value
    }
  }
  const step = async (): Promise<unknown> => {
    const before = changes
    await watch().catch(ignoring('ABORTED'))
    return changes === before ? IDLE : changes
  }
  const check = async (): Promise<void> => {
    for (let attempts = 0; attempts < 10 && seen !== executed; attempts++) await step()
    assert.equal(seen, executed)
  }
  return [
    { name: 'command', pauseMs: 200, step: execute },
    { name: 'watch', pauseMs: 0, step, check },
  ]
}

/** New keys that expire or are removed by a range delete. */
function expiry(db: Client): Workload {
  const prefix = 'soak/sessions/'
  let round = 0
  return {
    name: 'expiry',
    pauseMs: 500,
    async step() {
      const group = `${prefix}${round++}/`
      const puts = Array.from({ length: 20 }, (_, i) => ({ op: 'put', key: group + i, value: 'x', ttl: 2 }) as const)
      await db.batch(puts, { atomic: true })
      if (round % 4 === 0) await db.deleteRange({ prefix: group })
    },
    check: () => poll('all sessions expire', SETTLE_MS, async () => (await db.count({ prefix })) === 0),
  }
}

/** Alternately splits the bank and merges it again. */
export function reshaping({ admin }: Client): Workload {
  const key = `${BANK}5`
  const step = async (): Promise<void> => {
    const [shard, left] = (await admin.shards())
      .filter(({ kind }) => kind === 'data')
      .map(({ id, start }) => ({ id, start: keyOfBound(start ?? '') }))
      .filter(({ start }) => start <= key)
      .sort((a, b) => (a.start < b.start ? 1 : -1))
    assert(shard !== undefined)
    const change =
      left && shard.start === key ? admin.merge(shard.id, { with: left.id }) : admin.split(shard.id, { key })
    // The placement driver may reject or cancel an operator during a fault.
    await change.catch((error: FlotillaError) => {
      throw new FlotillaError({ ...error, message: error.message, retryable: true })
    })
  }
  return { name: 'split or merge', pauseMs: 15_000, step }
}

/** Repeats the steps until `signal` aborts and one has succeeded, so that no write has an unknown outcome. */
export async function repeat(workload: Workload, signal: AbortSignal, count: (outcome: string) => void): Promise<void> {
  for (let lateFailures = 0; ;) {
    try {
      count((await workload.step()) === IDLE ? 'idle' : 'ok')
      await delay(workload.pauseMs, undefined, { signal }).catch(() => {})
      if (signal.aborted) return
    } catch (error) {
      if (!isOutage(error) || (signal.aborted && ++lateFailures > 100)) throw error
      count(error.code)
      await delay(500)
    }
  }
}

function ignoring(code: FlotillaError['code']): (error: unknown) => typeof IDLE {
  return (error) => {
    if (!(error instanceof FlotillaError) || error.code !== code) throw error
    return IDLE
  }
}

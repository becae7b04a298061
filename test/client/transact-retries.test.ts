/** Which failures `transact` retries, and what ends its retries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SeededRandom } from '../../src/base/index.ts'
import type { Client, TransactOptions, Tx } from '../../src/client/index.ts'
import { transact } from '../../src/client/transactions.ts'
import { errorValue, FlotillaError } from '../../src/protocol/index.ts'
import { newClientWorld } from '../../src/system/adapters.ts'
import { withVirtualTime } from '../support/clocks/virtual-time.ts'

const CONFLICT = { code: 'TRANSACTION_CONFLICT', outcome: 'none' }
const LOCKED = new FlotillaError(errorValue('TRANSACTION_CONFLICT', 'other transactions have locked its keys'))

/** A transaction runner whose commits take `commitMs`, and then succeed, conflict or throw as `verdict` says. */
function scripted(verdict: (commit: number) => boolean | FlotillaError, commitMs = 0) {
  const state = { commits: 0 }
  const client = {
    batch: async (gets: readonly unknown[]) => gets.map(() => ({ ok: true, revision: 1 })),
    async txn(_: unknown, { timeout }: { timeout: number }) {
      if (commitMs > 0) await sleep(Math.min(commitMs, timeout))
      if (timeout < commitMs) throw new FlotillaError(errorValue('TIMEOUT', 'no response', { outcome: 'unknown' }))
      const result = verdict(++state.commits)
      if (result instanceof FlotillaError) throw result
      return { succeeded: result, results: [] }
    },
  } as unknown as Client
  const world = { ...newClientWorld(), random: new SeededRandom(1) }
  const write = async (tx: Tx): Promise<void> => tx.put('a', '1')
  return { state, transact: (options: TransactOptions = {}, run = write) => transact(client, world, run, options) }
}

function virtual(name: string, body: () => Promise<void>): void {
  test(name, () => withVirtualTime(1, body))
}

virtual('by default, invalidated reads and lock conflicts are retried without a limit on attempts', async () => {
  const { state, transact } = scripted((commit) => commit === 21 || (commit % 2 === 0 && LOCKED))
  await transact()
  assert.equal(state.commits, 21)
})

virtual('an explicit `attempts` limits both kinds of conflict', async () => {
  for (const verdict of [false, LOCKED]) {
    const { state, transact } = scripted(() => verdict)
    await assert.rejects(transact({ attempts: 3 }), CONFLICT)
    assert.equal(state.commits, 3)
  }
})

virtual('endless conflicts end just before the timeout, with pauses and a known outcome', async () => {
  for (const commitMs of [0, 70, 130]) {
    const { state, transact } = scripted(() => false, commitMs)
    const startedMs = performance.now()
    await assert.rejects(transact(), CONFLICT)
    const virtualMs = performance.now() - startedMs
    assert.ok(virtualMs > 9_500 && virtualMs < 10_000, `${virtualMs} ms`)
    assert.ok(state.commits < 60, `${state.commits} commits`)
  }
})

virtual('a slow call that keeps losing asks for each further turn as soon as it is due', async () => {
  const turnsMs: number[] = []
  const client = {
    async txn(_request: unknown, _options: unknown, turn: { runMs: number }) {
      if (turn.runMs > 0) turnsMs.push(performance.now())
      await sleep(50)
      return { succeeded: false }
    },
  } as unknown as Client
  const run = async (tx: Tx): Promise<void> => sleep(150).then(() => tx.put('a', '1'))
  for (let seed = 1; seed <= 40; seed++) {
    turnsMs.length = 0
    const world = { ...newClientWorld(), random: new SeededRandom(seed) }
    await assert.rejects(transact(client, world, run, {}), CONFLICT)
    // A second after the last turn's commit, the attempt under way ends, and the next one asks.
    const gapsMs = turnsMs.slice(2).map((atMs, i) => atMs - (turnsMs[i + 1] ?? 0))
    assert.ok(gapsMs.length > 5 && gapsMs.every((gapMs) => gapMs >= 1_000 && gapMs <= 1_270), gapsMs.join())
  }
})

virtual('an abort ends the retries', async () => {
  const controller = new AbortController()
  const { state, transact } = scripted((commit) => {
    if (commit === 12) controller.abort()
    return false
  })
  await assert.rejects(transact({ signal: controller.signal }), { code: 'ABORTED', outcome: 'none' })
  assert.equal(state.commits, 12)
})

virtual('a call does not run its function again after the client is closed', async () => {
  const closed = new AbortController()
  const client = { txn: async () => ({ succeeded: false }) } as unknown as Client
  let runs = 0
  const run = async (tx: Tx): Promise<void> => {
    if (++runs === 3) closed.abort()
    tx.put('a', '1')
  }
  await assert.rejects(transact(client, newClientWorld(), run, {}, closed.signal), { code: 'CLOSED' })
  assert.equal(runs, 3)
})

virtual('an abort interrupts a pause', async () => {
  const controller = new AbortController()
  let cancelled = 0
  const after = () => {
    queueMicrotask(() => controller.abort())
    return { cancel: () => void cancelled++ }
  }
  const client = { txn: async () => ({ succeeded: false }) } as unknown as Client
  const world = { ...newClientWorld(), awaited: { after } }
  const call = transact(client, world, async (tx) => tx.put('a', '1'), { signal: controller.signal })
  await assert.rejects(call, { code: 'ABORTED', outcome: 'none' })
  assert.equal(cancelled, 1)
})

virtual('unknown outcomes and outages are not retried', async () => {
  for (const [code, outcome] of [
    ['TRANSACTION_CONFLICT', 'unknown'],
    ['TIMEOUT', 'unknown'],
    ['NO_LEADER', 'none'],
    ['OVERLOADED', 'none'],
  ] as const) {
    const { state, transact } = scripted(() => new FlotillaError(errorValue(code, 'scripted', { outcome })))
    await assert.rejects(transact(), { code, outcome })
    assert.equal(state.commits, 1)
  }
})

virtual('an error of the function is discarded if locks prevent the validation of its reads', async () => {
  const { transact } = scripted((commit) => commit > 1 || LOCKED)
  let runs = 0
  const run = async (tx: Tx): Promise<void> => {
    await tx.getMany(['a', 'b'])
    throw new Error(`run ${++runs}`)
  }
  await assert.rejects(transact({}, run), { message: 'run 2' })
})

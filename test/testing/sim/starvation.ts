/** Plays one victim beside one busy workload in the simulator, and measures how long the victim waits for its keys. */
import assert from 'node:assert/strict'
import { present, SeededRandom, sleep } from '../../../src/base/index.ts'
import type { Client, Tx } from '../../../src/client/index.ts'
import { RouterClient } from '../../../src/client/router-client.ts'
import type { RouterWithFeatures } from '../../../src/features/index.ts'
import { logBytesFor } from '../../../src/storage/index.ts'
import { RAFT_SETTINGS_DEFAULT } from '../../../src/store/index.ts'
import { planFaults } from '../../../src/testing/nemesis/fault-plan.ts'
import { FAULTLESS_NETWORK } from '../../../src/testing/sim/network.ts'
import { playWorld } from '../../../src/testing/sim/play-world.ts'
import { World } from '../../../src/testing/sim/world.ts'
import { drawWorld } from '../../../src/testing/sim/world-settings.ts'
import type { Gateway } from '../../../src/testing/workloads/simulated-client.ts'

/** The shards are split at `m`. Every busy transaction reads `LEASE`, and its primary key is its first write. */
const HOT = 'x/hot'
const LEASE = 'x/lease'
const RUN_MS_MAX = 35_000

interface Actor {
  readonly db: Client
  readonly router: RouterWithFeatures
  readonly pause: (ms: number) => Promise<void>
  readonly world: World
}

async function increment(tx: Tx, keys: readonly string[], during?: () => Promise<void>): Promise<void> {
  const values = await tx.json<number>().getMany(keys)
  await during?.()
  for (const [i, key] of keys.entries()) tx.put(key, String((values[i] ?? 0) + 1))
}

const put = (key: string) => ({ op: 'put', key, value: '0' }) as const

/** The callers of a serial workload conflict with each other, so a victim may have to wait for all of them. */
const WORKLOADS = {
  readers: { isSerial: false, run: (tx, caller) => tx.get(HOT).then(() => tx.put(`cart/${caller}`, '0')) },
  scanners: {
    isSerial: false,
    async run(tx, caller) {
      for await (const _ of tx.scan({ prefix: 'x/' }));
      tx.put(`cart/${caller}`, '0')
    },
  },
  appenders: {
    isSerial: false,
    async run(tx, caller, round) {
      for (const key of [`cart/${caller}`, `x/log/${round % 8}/${caller}`]) tx.put(key, '0')
    },
  },
  writers: {
    isSerial: true,
    async run(tx, caller) {
      for (const key of [`cart/${caller}`, HOT]) tx.put(key, '0')
    },
  },
  quitters: {
    isSerial: true,
    async run(tx) {
      if (((await tx.json<number>().get(HOT)) ?? 0) % 2 === 0) await increment(tx, [HOT, 'a/hot'])
    },
  },
  counters: { isSerial: true, run: (tx) => increment(tx, [HOT]) },
  transfers: { isSerial: true, run: (tx) => increment(tx, ['a/hot', HOT]) },
} satisfies Record<string, { isSerial: boolean; run(tx: Tx, caller: number, round: number): Promise<void> }>

/** Workloads that have no ticket. Their writes must never fail. */
const PLAIN_WORKLOADS = {
  puts: (db) => db.put(HOT, '0'),
  increments: (db) => db.increment(HOT),
  'idempotent increments': (db, name) => db.increment(HOT, 1, { idempotencyKey: name }),
  batches: (db) => db.batch([put('x/log/0/0'), put(HOT)], { atomic: true }),
  async 'conditional puts'(db) {
    const ifRevision = (await db.getEntry(HOT))?.revision
    await db.batch([{ ...put(HOT), ...(ifRevision !== undefined && { ifRevision }) }])
  },
  async 'idempotent swaps'(db, idempotencyKey) {
    const revision = (await db.getEntry(HOT))?.revision ?? 0
    await db.txn({ if: [{ key: HOT, revision }], then: [put(HOT)] }, { idempotencyKey })
  },
} satisfies Record<string, (db: Client, name: string) => Promise<unknown>>

/** Returns when a call whose first run has taken three seconds and lost is in a second run, which never ends. */
function abandonTurn({ db, pause }: Actor): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  let runs = 0
  const run = async (tx: Tx): Promise<void> => {
    await tx.get(HOT)
    if (++runs > 1) await new Promise(() => resolve())
    await Promise.all([db.put(HOT, '0'), pause(3_000)])
    tx.put(HOT, '0')
  }
  db.transact(run, { timeout: 60_000 }).catch(reject)
  return promise
}

export const VICTIMS = {
  get: ({ db }) => db.get(HOT),
  async scan({ db }) {
    for await (const _ of db.scan({ prefix: 'x/' }));
  },
  put: ({ db }) => db.put(HOT, '0'),
  'batch in several shards': ({ db }) => db.batch([put('b'), put(HOT), put(LEASE), put('x/log/0/0')], { atomic: true }),
  'batch that reads': ({ db }) => db.batch([put('b'), { op: 'get', key: HOT }], { atomic: true }),
  'slow transaction in one shard': ({ db, pause }) => db.transact((tx) => increment(tx, [HOT], () => pause(100))),
  'slow transaction in several shards': ({ db, pause }) =>
    db.transact((tx) => increment(tx, [HOT, 'a/hot', 'cart/0'], () => pause(100))),
  'slow transaction that only reads the key': ({ db, pause }) =>
    db.transact((tx) => tx.get(HOT).then(() => increment(tx, ['invoice'], () => pause(100)))),
  async expiry({ world, pause }) {
    const isStored = () => world.stores.every(({ node }) => node?.store.options.data.peek(LEASE, 'uncounted') !== null)
    while (isStored()) await pause(10)
  },
  'range delete': ({ db }) => db.deleteRange({ prefix: 'x/' }),
  snapshot: ({ db }) => db.snapshot().then((snapshot) => snapshot.close()),
  split: (actor) => reshape(actor, { kind: 'split', key: 'x/l' }, 3),
  merge: (actor) => reshape(actor, { kind: 'merge' }, 1),
} satisfies Record<string, (actor: Actor) => Promise<unknown>>

async function reshape(
  { router, pause }: Actor,
  change: { kind: 'split'; key: string } | { kind: 'merge' },
  count: number,
) {
  const shard = present((await router.admin.map()).shards.at(change.kind === 'split' ? -1 : 0), 'a shard').id
  await router.admin.operate({ what: 'start', request: { ...change, shard }, dryRun: false })
  while ((await router.admin.map()).shards.length !== count) await pause(20)
}

export interface Pair {
  readonly seed: number
  readonly workload: keyof typeof WORKLOADS | keyof typeof PLAIN_WORKLOADS
  readonly victim: keyof typeof VICTIMS
  readonly roundTripMs: number
  readonly callers: number
  readonly thinkMsMax: number
  /** Whether one caller also keeps sending a commit whose condition never holds. */
  readonly hasFailures: boolean
  /** Whether the holder of a long turn dies just before the workload starts. */
  readonly hasDeadHolder: boolean
}

function isPlain(workload: Pair['workload']): workload is keyof typeof PLAIN_WORKLOADS {
  return workload in PLAIN_WORKLOADS
}

export function isSerial(workload: Pair['workload']): boolean {
  return !isPlain(workload) && WORKLOADS[workload].isSerial
}

/** The victim is given, so that a range of seeds covers all of them. */
export function drawPair(seed: number, victim: Pair['victim']): Pair {
  const random = new SeededRandom(seed, `starvation of ${victim}`)
  const pick = <T>(choices: readonly T[]): T => present(random.pick(choices), 'a choice')
  const workload = pick(Object.keys({ ...WORKLOADS, ...PLAIN_WORKLOADS }) as Pair['workload'][])
  const roundTripMs = pick([0, random.between(1, 20), random.between(20, 150), 150])
  // The queue of a serial workload must fit in the default timeout.
  const callersMax = isSerial(workload) && roundTripMs > 20 ? 3 : 16
  const callers = pick([1, random.between(2, callersMax), callersMax])
  const [thinkMsMax, hasFailures] = [pick([0, 30]), random.chance(300)]
  // An expiry is measured from a fixed time.
  const hasDeadHolder = victim !== 'expiry' && random.chance(250)
  return { seed, workload, victim, roundTripMs, callers, thinkMsMax, hasFailures, hasDeadHolder }
}

/** Returns the victim's longest wait in virtual milliseconds. Throws if any call fails or an invariant is violated. */
export async function playPair(pair: Pair): Promise<number> {
  const { seed, workload, victim, roundTripMs, callers, thinkMsMax, hasFailures, hasDeadHolder } = pair
  const drawn = drawWorld(seed, { stores: 3, shards: 1, clients: 1 })
  const roomy = { logLimits: { bytes: logBytesFor() }, segmentBytes: 1 << 20, overlayBytes: 8 << 20 }
  const reads = seed % 2 === 0 ? 'lease' : 'readIndex'
  const cluster = { ...drawn.cluster, ...roomy, raft: { ...RAFT_SETTINGS_DEFAULT, reads } } as const
  const world = new World({ ...drawn, cluster, clientProcesses: 2, watchers: 0 }, planFaults(seed, []), undefined)
  let waitMs = 0
  await playWorld(world, async () => {
    for (const store of world.stores) store.start()
    world.startClientProcesses()
    await world.sleep(3_000)
    const act = (index: number, run: (actor: Actor) => Promise<unknown>) =>
      actIn(world, present(world.gateways()[index % world.gateways().length], 'a gateway'), run)
    await act(0, (actor) => reshape(actor, { kind: 'split', key: 'm' }, 2))
    await world.sleep(1_000)
    const delayUsMax = Math.max(FAULTLESS_NETWORK.delayUsMax, 500 * roundTripMs)
    world.network.faults = { ...FAULTLESS_NETWORK, delayUsMin: Math.floor(0.8 * delayUsMax), delayUsMax }
    await act(0, ({ db }) => db.put(LEASE, '', victim === 'expiry' ? { ttl: 1 } : {}))
    if (hasDeadHolder) await act(1, abandonTurn)
    const dueMs = world.nowMs + 1_000
    let isStopped = false
    const loops = Array.from({ length: callers }, (_, caller) =>
      act(caller, async ({ db, pause }) => {
        for (let round = 0; !isStopped; round++) {
          if (isPlain(workload)) await PLAIN_WORKLOADS[workload](db, `write-${caller}-${round}`)
          else await db.transact((tx) => tx.get(LEASE).then(() => WORKLOADS[workload].run(tx, caller, round)))
          if (hasFailures && caller === 0) await db.txn({ if: [{ key: HOT, revision: 1 }], then: [put(HOT), put('b')] })
          if (thinkMsMax > 0) await pause(world.random.below(thinkMsMax))
        }
      }),
    )
    world.later(RUN_MS_MAX, () => world.fail('the victim has not finished'))
    const measure = async (): Promise<void> => {
      await world.sleep(victim === 'expiry' ? 1_000 : 50 + 10 * roundTripMs)
      const repeats = victim === 'expiry' || victim === 'split' || victim === 'merge' ? 1 : 3
      for (let i = 0; i < repeats; i++) {
        const startedMs = victim === 'expiry' ? dueMs : world.nowMs
        await act(seed + i, VICTIMS[victim])
        waitMs = Math.max(waitMs, world.nowMs - startedMs)
      }
      isStopped = true
    }
    await Promise.all([measure(), ...loops])
    world.end()
  })
  assert.equal(world.failure?.message, undefined)
  return waitMs
}

/** Runs a client in the gateway's process. */
function actIn(world: World, { process, router }: Gateway, run: (actor: Actor) => Promise<unknown>): Promise<unknown> {
  const { clock, random, name } = process
  const db = new RouterClient(router, async () => {}, undefined, { clock, awaited: clock, random, name })
  return new Promise((resolve, reject) => {
    process.arrival(0, () => void run({ db, router, world, pause: (ms) => sleep(clock, ms) }).then(resolve, reject))
  })
}

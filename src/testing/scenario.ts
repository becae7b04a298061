/**
 * The phases of a simulation: bootstrap, faults under load, healing and final checks. Every store must then be up,
 * every shard writable through every gateway, all replicas equal and all histories valid.
 */

import { PLACEMENT_SHARD, sameShard } from '../../shard-map/index.ts'
import {
  checkAudits,
  checkHistory,
  checkIdempotency,
  checkLinearizable,
  checkSnapshots,
  checkTransactions,
  checkTtls,
  type History,
  type ScanPage,
  type StaleRead,
  type TtlStep,
  type Verdict,
  worstOf,
} from './check/index.ts'
import { compareReplicas, hasSettled } from './monitors/compare-replicas.ts'
import { checkComparisons } from './monitors/comparisons.ts'
import { unsettled } from './monitors/unsettled.ts'
import { runHostNemesis } from './nemesis/host-nemesis.ts'
import { hasStopped, runningMerges } from './nemesis/merge-nemesis.ts'
import { runNemesis } from './nemesis/nemesis.ts'
import type { World } from './sim/world.ts'
import { checkLastJobs, heldKeys, lastTransactions } from './workloads/final-checks.ts'
import { retryUntilSuccess } from './workloads/retry.ts'
import type { Gateway } from './workloads/simulated-client.ts'
import { StreamFollower } from './workloads/stream-follower.ts'
import { checkTickets } from './workloads/ticket-history.ts'

/** Virtual time within which a new cluster must serve. */
const BOOTSTRAP_MS_MAX = 60_000
/** Stores may start at different times, to exercise bootstrap with missing members. */
const STAGGER_MS_MAX = 5_000
/** The recovery deadline after the last fault. It covers the longest pause, outage and backoff. */
const SETTLE_MS_MAX = 60_000
/**
 * The deadline for merges. A new placement leader may wait a minute for all replicas to become ready, which those on
 * corrupt or lost disks never do, and then rolls back.
 */
const MERGES_MS_MAX = 60_000 + SETTLE_MS_MAX
/** The timeout of one final read or write. */
const LAST_TIMEOUT_MS = 3_000
const POLL_MS = 50
/** The allowed expiry delay in a healthy cluster, where leaders may still move. */
const OVERDUE_MS_MAX = 5_000
const DAMAGED_ATTEMPTS_MAX = 5

export interface ScenarioOptions {
  /** The duration of the fault phase. */
  readonly faultMs: number
}

/** Runs the world to its end; the verdict is `world.failure`. */
export async function playScenario(world: World, { faultMs }: ScenarioOptions): Promise<void> {
  await found(world)
  await injectFaults(world, faultMs)
  await healAndSettle(world)
  await runFinalChecks(world)
  const verdict = checkHistories(world)
  if (!verdict.ok && verdict.kind === 'violation') world.failHistory(verdict.reason, verdict.focus)
  await checkComparisons(world)
  // An undecided check fails the run last, so that it hides no violation.
  if (!verdict.ok && world.failure === undefined) {
    world.counts.add('(histories undecided)')
    world.fail(`the history check is undecided: ${verdict.reason}`)
  }
  world.end()
}

async function found(world: World): Promise<void> {
  const hasEarlyFaults = world.random.chance(500)
  if (hasEarlyFaults) world.network.faults = world.plan.network
  const staggerMs = hasEarlyFaults ? world.random.between(200, STAGGER_MS_MAX) : 200
  for (const store of world.stores) world.later(world.random.below(staggerMs), () => store.start())
  world.startClientProcesses()
  await within(world, BOOTSTRAP_MS_MAX, 'the new cluster serves', () => notReady(world))
  world.log('scenario', 'the cluster is founded')
}

async function injectFaults(world: World, faultMs: number): Promise<void> {
  for (const client of world.clients) client.start()
  for (const watcher of world.watchers) watcher.start()
  if (world.watchers.length > 0) void new StreamFollower(world).run()
  await world.sleep(1_000)
  const { plan } = world
  world.log('scenario', `faults begin: ${[...plan.families].join(', ')}`)
  world.hasFaults = true
  world.network.faults = plan.network
  for (const store of world.stores) store.disk.speed = plan.disk
  runNemesis(world, () => !world.hasFaults)
  if (world.network.hosts !== undefined) void runHostNemesis(world, world.network.hosts)
  await world.sleep(faultMs)
  world.hasFaults = false
}

async function healAndSettle(world: World): Promise<void> {
  world.log('scenario', 'faults end')
  world.changer.stop()
  world.stopDuplicates()
  world.network.heal()
  for (const store of world.stores) {
    store.disk.heal()
    store.process?.spare()
    if (!store.isLost) store.start()
  }
  // Rolled-back replicas are rebuilt, which may have to wait for merges.
  const isSetBack = world.stores.some(({ disk }) => disk.isSetBack)
  const readyMsMax = SETTLE_MS_MAX + (isSetBack ? MERGES_MS_MAX : 0)
  await within(world, readyMsMax, 'every store is ready again', () => notReady(world))
  world.log('scenario', 'every store is ready again')
  const forgotten = (): string[] =>
    world.changer.forgotten().map((shard) => `shard ${shard} is frozen for an abandoned merge`)
  await within(world, SETTLE_MS_MAX, 'no shard is stopped for a merge of the placement driver', forgotten)
  await within(world, MERGES_MS_MAX, 'no merge of the placement driver is under way', () => [
    // Before freezing its source, a merge may wait for a replica to be created.
    ...runningMerges(world)
      .filter(hasStopped)
      .map(({ id, steps }) => `operator ${id}: ${JSON.stringify(steps)}`),
    ...forgotten(),
  ])
  await world.changer.settle()
  const load = world.recorder.counts.done
  await within(world, SETTLE_MS_MAX, 'clients succeed again', () =>
    world.recorder.counts.done > load + 10 ? [] : [`${world.recorder.counts.done - load} operations succeeded`],
  )
  await within(world, SETTLE_MS_MAX, 'no change of a shard is under way', () =>
    world.changer.isIdle ? [] : ['a change is still being requested'],
  )
  for (const client of world.clients) client.stop()
  await within(world, SETTLE_MS_MAX, 'every client has its last answer', () =>
    world.clients.filter(({ isIdle }) => !isIdle).map(({ name }) => `${name} waits`),
  )
}

async function runFinalChecks(world: World): Promise<void> {
  const { keys } = world.settings.load
  for (const gateway of world.gateways()) {
    for (const key of keys) await lastRead(world, gateway, key)
    for (const key of firstKeysOfShards(world)) await lastWrite(world, gateway, key)
  }
  await lastTransactions(world)
  await checkExpiry(world)
  await checkLastJobs(world)
  await within(world, SETTLE_MS_MAX, 'no transaction holds anything', () => heldKeys(world))
  // Leaders may still move, so all conditions must hold at the same time.
  await within(
    world,
    SETTLE_MS_MAX,
    'replicas have caught up, and every map says what the leaders have applied',
    () => [...hasSettled(world), ...outdatedMaps(world)],
  )
  // Stores may write or merge in the background, so followers and maps may have to catch up again.
  await within(world, SETTLE_MS_MAX, 'every watch has heard all that it should, and nothing else', () => {
    const unsettled = [...hasSettled(world), ...outdatedMaps(world)]
    return unsettled.length > 0 ? unsettled : world.watchViolations(true)
  })
  world.checkConverged()
  const difference = await compareReplicas(world)
  if (difference !== undefined) world.fail(difference.message, difference.group)
  for (const violation of world.recorder.violations) world.fail(violation)
  for (const violation of checkTickets(world.recorder.tickets)) world.fail(violation)
}

function checkHistories(world: World): Verdict {
  const { recorder, plan } = world
  return worstOf([
    checkTtls(withShortfalls(world), 1 + plan.driftPerMillionMax / 1e6),
    checkLinearizable(recorder.counters),
    checkIdempotency(recorder.idempotentSteps),
    checkAudits(recorder.audits, 0),
    checkTransactions(recorder.transactions),
    checkSnapshots(recorder.history.operations, recorder.snapshots),
    checkHistory(withDrift(world)),
  ])
}

/**
 * Checks that keys expire promptly in every shard of a healed cluster. It retries after a change of placement leader,
 * which must first re-establish cluster time.
 */
async function checkExpiry(world: World): Promise<void> {
  for (let attempt = 1; !world.isOver; attempt++) {
    await within(world, SETTLE_MS_MAX, 'every store knows the time', () => withoutTime(world))
    const term = driverTerm(world)
    const late = await lateKey(world, `${attempt}`)
    if (late === undefined) break
    // Corruption in the expiry index delays expiry while the affected keys are identified.
    const isDamaged = world.stores.some(({ disk }) => disk.isDamaged) && attempt < DAMAGED_ATTEMPTS_MAX
    if (driverTerm(world) === term && !isDamaged)
      world.fail(`${late} had a lifetime of 1 s and is still there ${OVERDUE_MS_MAX} ms after it`, undefined, [late])
  }
  world.counts.add('(lifetimes ended in calm)')
}

/** Writes a key with a short TTL to every shard, and returns one that is overdue. */
async function lateKey(world: World, name: string): Promise<string | undefined> {
  const [gateway] = world.gateways()
  if (gateway === undefined) return undefined
  const keys = firstKeysOfShards(world).map((key) => `${key}-brief-${name}`)
  const options = { timeoutMs: LAST_TIMEOUT_MS, ttlSeconds: 1 }
  for (const key of keys)
    await retryUntilSuccess(world, gateway, `write ${key}`, (router) =>
      router.put(key, new Uint8Array(3), { kind: 'none' }, options),
    )
  await world.sleep((1000 + OVERDUE_MS_MAX) / (1 - world.plan.driftPerMillionMax / 1e6))
  for (const key of keys) {
    const response = await retryUntilSuccess(world, gateway, `read ${key}`, (router) =>
      router.get(key, { timeoutMs: LAST_TIMEOUT_MS, consistency: 'linearizable' }),
    )
    if (response?.found !== undefined) return key
  }
  return undefined
}

function driverTerm(world: World): number {
  return Math.max(...world.stores.map(({ node }) => node?.store.replicas.get(PLACEMENT_SHARD)?.raft.term ?? 0))
}

/** Reports stores whose cluster time is unknown or disagrees with the others. */
function withoutTime(world: World): string[] {
  const times = world.stores.flatMap(({ id, node, isLost }) =>
    node === undefined || isLost ? [] : [{ id, lowMs: node.store.time.low(), highMs: node.store.time.high() ?? 0 }],
  )
  const common = times.find(({ lowMs }) => lowMs !== undefined)?.lowMs ?? 0
  return times
    .filter(({ lowMs = 0, highMs }) => lowMs === 0 || Math.abs(lowMs - common) > 1_000 || highMs - lowMs > 1_000)
    .map(({ id, lowMs, highMs }) => `${id} knows ${lowMs} to ${highMs}, others ${common}`)
}

function withShortfalls(world: World): TtlStep[] {
  return world.recorder.ttlSteps.map((step) => {
    const { key, action, calledMs, returnedMs } = step
    if (!('ttlMs' in action) || action.ttlMs === undefined) return step
    const ttlMs = action.ttlMs - world.freezes.ttlShortfallMs(calledMs, returnedMs, key)
    return { ...step, action: { ...action, ttlMs } }
  })
}

/** Returns the history with staleness bounds widened for clock drift, and for time that no local clock measured. */
function withDrift(world: World): History {
  const { operations, staleReads, pages } = world.recorder.history
  const longest = 1 / (1 - world.plan.driftPerMillionMax / 1e6)
  const widen = <Read extends StaleRead | ScanPage>(read: Read): Read => {
    // A page without staleness is linearizable.
    if (read.stalenessMs === 0 && 'next' in read) return read
    const measuredMs = read.stalenessMs * longest
    return { ...read, stalenessMs: measuredMs + world.freezes.omittedMs(read.calledMs - measuredMs, read.returnedMs) }
  }
  return { operations, staleReads: staleReads.map(widen), pages: pages.map(widen) }
}

/** Waits until `missing` returns nothing, and fails the run after `ms`. */
async function within(world: World, ms: number, description: string, missing: () => readonly string[]): Promise<void> {
  const deadlineMs = world.nowMs + ms
  for (;;) {
    const reasons = missing()
    if (reasons.length === 0 || world.isOver) return
    if (world.nowMs > deadlineMs) {
      world.fail(`not within ${ms} ms: ${description}. ${reasons.slice(0, 8).join('; ')}`)
      return
    }
    await world.sleep(POLL_MS)
  }
}

/**
 * Returns why the cluster has not recovered. Corrupt replicas, and those that would have split from them, are exempt.
 */
function notReady(world: World): string[] {
  return world.stores.flatMap((store) => {
    if (store.isLost) return []
    if (store.node === undefined) return [`${store.id} is not up`]
    return unsettled(store.node, store.disk.isDamaged).map((reason) => `${store.id}: ${reason}`)
  })
}

/** Where a store's map differs from what the leaders of the shards have applied. */
function outdatedMaps(world: World): string[] {
  return world.changer.shards().flatMap((shard) =>
    world.stores.flatMap(({ id, node }) => {
      const known = node?.store.map.map.shards.find((each) => each.id === shard.id)
      const isCurrent = node === undefined || (known !== undefined && sameShard(known, shard))
      return isCurrent
        ? []
        : [`${id} knows shard ${shard.id} as ${JSON.stringify(known)}, not ${JSON.stringify(shard)}`]
    }),
  )
}

/** One key in every shard. */
function firstKeysOfShards(world: World): string[] {
  const map = world.stores.find(({ node, isLost }) => node !== undefined && !isLost)?.node?.store.map.map
  return (map?.shards ?? []).map((shard) => `${shard.start}+last`)
}

async function lastRead(world: World, gateway: Gateway, key: string): Promise<void> {
  const calledMs = world.nowMs
  const response = await retryUntilSuccess(world, gateway, `read ${key}`, (router) =>
    router.get(key, { timeoutMs: LAST_TIMEOUT_MS, consistency: 'linearizable' }),
  )
  if (response === undefined) return
  const { found } = response
  const text = found === undefined ? '' : Buffer.from(found.value).toString('latin1')
  world.recorder.operation({
    client: `last reader at ${gateway.process.name}`,
    key,
    action: { kind: 'get' },
    calledMs,
    returnedMs: world.nowMs,
    outcome: {
      kind: 'read',
      found: found === undefined ? undefined : { value: text.slice(0, text.indexOf('|')), revision: found.revision },
    },
  })
}

async function lastWrite(world: World, gateway: Gateway, key: string): Promise<void> {
  await retryUntilSuccess(world, gateway, `write ${key}`, (router) =>
    router.put(key, new Uint8Array(3), { kind: 'none' }, { timeoutMs: LAST_TIMEOUT_MS }),
  )
}

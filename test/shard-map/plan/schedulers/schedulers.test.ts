/** The operators and decisions of each scheduler on small clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainShard, PLAN_SETTINGS_DEFAULT, planRound } from '../../../../shard-map/index.ts'
import { cluster, MiB, planned, round, settle, short, stores } from '../../../support/builders/plan-clusters.ts'

type Statistics = ReturnType<typeof stores>[number]

const summary = (model: ReturnType<typeof cluster>, scheduler: Parameters<typeof planned>[1]) =>
  planned(model, scheduler).map(({ kind, shard, influence }) => `${kind} ${shard}: ${influence[0]?.replicas.join(' ')}`)

test('repair replaces replicas of a store that is down or gone, not of one that is only suspect', () => {
  for (const [lost, expected] of [
    [{ liveness: 'down' }, ['move 2: s1 s2 s4']],
    [{ state: 'gone' }, ['move 2: s1 s2 s4']],
    [{ liveness: 'suspect' }, []],
  ] as const) {
    const all = stores(4).map((store) => (store.id === 's3' ? { ...store, ...lost } : store))
    assert.deepEqual(summary(cluster(all, [{ on: 's1 s2 s3' }]), 'repair'), expected)
  }
})

test('a replica is removed before its replacement only if it is confirmed lost on a live store', () => {
  const down = ['s3']
  for (const [count, statistics, liveness, expected] of [
    [3, { downReplicas: down }, 'up', []],
    [3, { downReplicas: down, lostReplicas: down }, 'suspect', []],
    [3, { downReplicas: down, lostReplicas: down }, 'down', []],
    [3, { downReplicas: down, lostReplicas: down }, 'up', ['remove-replica 2: s1 s2']],
    // If another store is available, the replacement is added first.
    [4, { downReplicas: down }, 'up', ['move 2: s1 s2 s4']],
    [4, { downReplicas: down }, 'suspect', ['move 2: s1 s2 s4']],
  ] as const) {
    const all = stores(count).map((store) => (store.id === 's3' ? { ...store, liveness } : store))
    const model = cluster(all, [{ on: 's1 s2 s3', statistics }])
    assert.deepEqual(summary(model, 'repair'), expected, JSON.stringify([count, statistics, liveness]))
  }
})

test('a replica on a registered store that never joined is repaired once that store is down', () => {
  const silent = { state: 'registered', liveness: 'down' } as const
  for (const [count, on, expected] of [
    [4, 's1 s2 s3 s4:learner', ['remove-learner 2: s1 s2 s3']],
    // Without a replacement store the voter stays, so that the replication factor is kept.
    [5, 's1 s2 s4', ['move 2: s1 s2 s3']],
    [3, 's1 s2 s4', ['move 2: s1 s2 s3']],
    [2, 's1 s2 s4', []],
  ] as const) {
    const all = [...stores(count).filter(({ id }) => id !== 's4'), { ...(stores(4)[3] as Statistics), ...silent }]
    assert.deepEqual(summary(cluster(all, [{ on }]), 'repair'), expected, `${count} stores, ${on}`)
  }
})

test('repair ignores the cooldown after the failure of another scheduler, but not after its own', () => {
  const all = stores(4).map((store) => (store.id === 's3' ? { ...store, liveness: 'down' as const } : store))
  const model = cluster(all, [{ on: 's1 s2 s3' }])
  model.index.hold(2, 'all-but-repair')
  assert.deepEqual(summary(model, 'repair'), ['move 2: s1 s2 s4'])
  model.index.hold(2, 'all')
  assert.deepEqual(summary(model, 'repair'), [])
  model.index.hold(2, undefined)
  assert.deepEqual(summary(model, 'repair'), ['move 2: s1 s2 s4'])
})

test('repair adds missing replicas, removes surplus ones and completes abandoned changes', () => {
  const model = cluster(stores(5), [
    { on: 's1 s2' },
    { on: 's1 s2 s3 s4 s5' },
    { on: 's1 s2 s3 s4:learner' },
    { on: 's1 s2 s3:learner' },
    { on: 's1 s2 s3:outgoing s4:incoming' },
    { on: 's1 s2 s3 s4:learner', statistics: { wantedLearners: ['s4'] } },
    { on: 's1 s2 s3', statistics: { downReplicas: ['s2'] } },
  ])
  const operators = planned(model, 'repair')
  const steps = new Map(operators.map(({ shard, steps }) => [shard, short(steps)]))
  assert.equal(steps.get(2)?.[0]?.startsWith('add-learner'), true)
  assert.equal(steps.get(3)?.at(-1)?.startsWith('remove-learner'), true)
  assert.deepEqual(steps.get(4), ['remove-learner s4'])
  assert.deepEqual(steps.get(5), ['wait-caught-up s3', 'enter-joint +s3 -', 'leave-joint'])
  assert.deepEqual(steps.get(6), ['leave-joint', 'remove-learner s3'])
  assert.equal(steps.has(7), false)
  assert.equal(steps.get(8)?.at(-1), 'remove-learner s2')
  settle(model)
  for (const { shard } of model.shards.values()) {
    assert.equal(shard.replicas.filter(({ role }) => role === 'voter').length, 3, `shard ${shard.id}`)
  }
})

test('a leaderless shard is skipped with no-leader', () => {
  const all = stores(4).map((store) => ({ ...store, liveness: store.id < 's3' ? ('down' as const) : ('up' as const) }))
  const model = cluster(all, [{ on: 's1 s2 s3', statistics: { leader: undefined } }])
  const { operators, decisions } = round(model)
  assert.deepEqual(operators, [])
  assert.equal(decisions.find(({ shard }) => shard === 2)?.refusal, 'no-leader')
})

test('isolation spreads replicas over zones, then over hosts', () => {
  const labelled = ['a', 'a', 'b', 'b', 'c', 'c'].map((zone, i) => ({
    id: `s${i + 1}`,
    labels: { zone, host: `h${i % 3}` },
  }))
  const model = cluster(labelled, [{ on: 's1 s2 s3' }, { on: 's1 s4 s5' }, { on: 's1 s3 s5' }])
  const operators = planned(model, 'isolation')
  // Stores s1 and s4 share host h0, and s5 is on h1.
  assert.deepEqual(
    operators.map(({ shard }) => shard),
    [2, 3],
  )
  const zones = operators[0]?.influence[0]?.replicas.map((id) => model.index.store(id)?.statistics.labels.zone)
  assert.equal(new Set(zones).size, 3)
  settle(model)
  assert.deepEqual(planned(model, 'isolation'), [])
})

test('replicas do not move if isolation cannot improve', () => {
  const labelled = ['a', 'a', 'b', 'b'].map((zone, i) => ({ id: `s${i + 1}`, labels: { zone } }))
  const model = cluster(labelled, [{ on: 's1 s2 s3' }, { on: 's1 s3 s4' }])
  assert.deepEqual(planned(model, 'isolation'), [])
})

test('a draining store loses its leaders and keeps its replicas', () => {
  const all = stores(4).map((store) => (store.id === 's1' ? { ...store, state: 'draining' as const } : store))
  const model = cluster(all, [{ on: 's1 s2 s3' }, { on: 's1 s2 s3' }, { on: 's2 s1 s3' }])
  const operators = planned(model, 'drain')
  assert.deepEqual(
    operators.map(({ kind, shard }) => [kind, shard]),
    [
      ['transfer-leader', 2],
      ['transfer-leader', 3],
    ],
  )
  settle(model)
  assert.equal(model.index.store('s1')?.planned.leaders, 0)
  assert.equal(model.index.store('s1')?.planned.replicas, 3)
})

test('a decommissioning store loses all replicas, including that of the placement shard', () => {
  const all = stores(4).map((store) => (store.id === 's1' ? { ...store, state: 'decommissioning' as const } : store))
  const model = cluster(all, [{ on: 's1 s2 s3' }, { on: 's2 s1 s3' }])
  const two = model.shards.get(2)
  assert.ok(two !== undefined)
  model.put({ ...two.shard, id: 1, start: '', end: undefined }, two.statistics)
  settle(model)
  assert.equal(model.index.store('s1')?.planned.replicas, 0)
  for (const { shard } of model.shards.values()) assert.equal(shard.replicas.length, 3)
})

test('a decommission without a target store waits with no-target', () => {
  const all = stores(3).map((store) => (store.id === 's1' ? { ...store, state: 'decommissioning' as const } : store))
  const model = cluster(all, [{ on: 's2 s1 s3' }])
  const { operators, decisions } = round(model)
  assert.deepEqual(operators, [])
  const drain = decisions.find(({ scheduler }) => scheduler === 'drain')
  assert.deepEqual([drain?.refusal, drain?.shard], ['no-target', 2])
})

test('shards split by size, then by load at the sampled midpoint, and a single hot key is reported', () => {
  const hot = { readsPerSecond: 3000 }
  const model = cluster(stores(3), [
    { on: 's1 s2 s3', statistics: { bytes: 200 * MiB } },
    { on: 's1 s2 s3', statistics: { ...hot, keySamples: [1, 2, 3, 4].map((i) => ({ key: `k0001${i}`, hits: 25 })) } },
    {
      on: 's1 s2 s3',
      statistics: {
        ...hot,
        keySamples: [
          { key: 'k0002x', hits: 90 },
          { key: 'k0002y', hits: 10 },
        ],
      },
    },
    { on: 's1 s2 s3', statistics: hot },
    { on: 's1 s2 s3', statistics: { ...hot, lastSplitMs: 9_999_000 } },
    { on: 's1 s2 s3' },
  ])
  const { operators, decisions } = round(model)
  assert.deepEqual(
    operators.filter(({ scheduler }) => scheduler === 'split').map(({ shard, steps }) => [shard, steps]),
    [
      [2, [{ what: 'split', shard: 2, at: { policy: 'size' } }]],
      [3, [{ what: 'split', shard: 3, at: { keys: ['k00013'] } }]],
    ],
  )
  const split = (shard: number) => decisions.find((d) => d.scheduler === 'split' && d.shard === shard)
  assert.deepEqual([split(4)?.refusal, split(4)?.numbers.hottestKeyShare], ['single-hot-key', 0.9])
  assert.equal(split(5)?.refusal, 'no-samples')
  assert.equal(split(6)?.refusal, 'too-soon')
})

test('the exemption from load splits excludes hot stores and shards with a large share of the load', () => {
  const split = { ...PLAN_SETTINGS_DEFAULT.split, sparedStoreShare: 0.5 }
  const busy = (leaders: string, rates: Readonly<Record<number, number>> = {}) =>
    [...leaders].map((leader, i) => ({
      on: { 1: 's1 s2 s3', 2: 's2 s3 s1' }[leader] ?? 's3 s1 s2',
      statistics: {
        readsPerSecond: rates[i] ?? 3000,
        keySamples: [1, 2].map((n) => ({ key: `k000${i}${n}`, hits: 50 })),
      },
    }))
  const cut = (model: ReturnType<typeof cluster>) =>
    planned(model, 'split')
      .map(({ shard }) => shard)
      .sort()
  assert.equal(cut(cluster(stores(3), busy('11122233'))).length, 8)
  const even = cluster(stores(3), busy('11122233'), { split })
  assert.deepEqual(cut(even), [])
  const told = explainShard(even.index, 2, { nowMs: 10_000_000, round: 0 })
  assert.match(told?.find(({ scheduler }) => scheduler === 'split')?.reason ?? '', /only 38 % of a store's share/)
  assert.deepEqual(cut(cluster(stores(3), busy('11112233'), { split })), [2, 3, 4, 5])
  assert.deepEqual(cut(cluster(stores(3), busy('11122233', { 7: 5000 }), { split })), [], 'the others have no room')
  assert.deepEqual(cut(cluster(stores(3), busy('11122233', { 7: 12_000 }), { split })), [8, 9])
  assert.equal(
    cut(cluster(stores(6), busy('11122233'), { split })).length,
    8,
    'additional stores require smaller shards',
  )
})

test('by default, a busy shard is split only if another store can take a part of its load', () => {
  const split = { ...PLAN_SETTINGS_DEFAULT.split, sparedStoreShare: 0.5 }
  const keySamples = [1, 2].map((n) => ({ key: `k0000${n}`, hits: 50 }))
  const busy = (on: string) => [{ on, statistics: { readsPerSecond: 50_000, keySamples } }]
  const decision = (model: ReturnType<typeof cluster>) => {
    const told = explainShard(model.index, 2, { nowMs: 10_000_000, round: 0 })
    const { action, numbers } = told?.find(({ scheduler }) => scheduler === 'split') ?? assert.fail()
    return action === null ? numbers.shedOpsPerSecond : 'split'
  }
  assert.equal(decision(cluster(stores(3), busy('s1 s2 s3'), { split })), 'split')
  assert.equal(decision(cluster(stores(1), busy('s1'), { split, replicas: 1 })), 10_000)
  assert.equal(decision(cluster(stores(1), busy('s1'), { replicas: 1 })), 'split', 'an explicit rate applies anyway')
  const unfit = stores(3).map((store, i) => (i === 0 ? store : { ...store, weight: 0 }))
  assert.equal(decision(cluster(unfit, busy('s1 s2 s3'), { split })), 10_000)
})

test('below the split rate, a shard is split only if its writes fit on an idle store in parts but not whole', () => {
  const split = { ...PLAN_SETTINGS_DEFAULT.split, sparedStoreShare: 0.5 }
  const cut = (all: ReturnType<typeof stores>, rates: readonly number[], settings: object = { split }) => {
    const shards = rates.map((writesPerSecond, i) => ({
      on: 's1 s2 s3',
      statistics: { writesPerSecond, keySamples: [1, 2].map((n) => ({ key: `k000${i}${n}`, hits: 50 })) },
    }))
    return planned(cluster(all, shards, settings), 'split').map(({ shard }) => shard)
  }
  assert.deepEqual(cut(stores(4), [1_200]), [2])
  assert.deepEqual(cut(stores(6), [1_200]), [2])
  assert.deepEqual(cut(stores(3), [1_200]), [], 'every store applies these writes')
  assert.deepEqual(cut(stores(6), [450]), [], 'no store is hot')
  assert.deepEqual(cut(stores(6), [600, 600]), [], 'a move suffices')
  assert.deepEqual(cut(stores(6), [1_200], {}), [], 'an explicit rate is the only one')
  for (const absence of [{ liveness: 'suspect' }, { weight: 0 }] as const) {
    const all = stores(4).map((store, i) => (i === 2 ? { ...store, ...absence } : store))
    assert.deepEqual(cut(all, [600, 600]), [], 'a store without a share is not hot')
  }
  const zones = stores(4).map((store, i) => ({ ...store, labels: { zone: `z${Math.min(i, 2)}` } }))
  assert.deepEqual(cut(zones, [1_200]), [2])
  const keySamples = [1, 2].map((n) => ({ key: `k0000${n}`, hits: 50 }))
  const halves = ['s1 s2 s3', 's2 s1 s4'].map((on) => ({ on, statistics: { writesPerSecond: 600, keySamples } }))
  assert.deepEqual(planned(cluster(zones, halves, { split }), 'split'), [], 'the hot stores are alone in their zones')
})

test('a shard with tentative statistics is not merged with either neighbour', () => {
  const merge = { bytes: 20 * MiB, opsPerSecond: 100, afterSplitMs: 0, shardsMin: 1 }
  const merges = (...tentative: boolean[]): number => {
    const words = tentative.map((isTentative) => ({ on: 's1 s2 s3', statistics: { bytes: MiB, isTentative } }))
    return planned(cluster(stores(3), words, { merge }), 'merge').length
  }
  assert.deepEqual([merges(false, false), merges(true, false), merges(false, true)], [1, 0, 0])
})

test('merges select small, cold neighbours after the cooldown and stop at the minimum shard count', () => {
  const small = { bytes: MiB }
  const merge = { bytes: 20 * MiB, opsPerSecond: 100, afterSplitMs: 3_600_000, shardsMin: 1 }
  const words = [
    { on: 's1 s2 s3', statistics: small },
    { on: 's2 s3 s4', statistics: small },
    { on: 's1 s2 s3', statistics: { ...small, lastSplitMs: 9_000_000 } },
    { on: 's1 s2 s3', statistics: { ...small, writesPerSecond: 300 } },
    { on: 's1 s2 s3', statistics: small },
    { on: 's1 s2 s3', statistics: { bytes: 50 * MiB } },
  ]
  assert.deepEqual(
    planned(cluster(stores(4), words, { merge }), 'merge').map(({ shard, other }) => [shard, other?.shard]),
    [[2, 3]],
  )
  assert.deepEqual(planned(cluster(stores(4), words, { merge: { ...merge, shardsMin: 6 } }), 'merge'), [])
  const many = Array.from({ length: 12 }, () => ({ on: 's1 s2 s3', statistics: small }))
  const model = cluster(stores(3), many, { merge: { ...merge, shardsMin: 5, afterSplitMs: 0 } })
  settle(model)
  assert.equal(model.shards.size, 5)
})

test('splits and merges do not undo each other', () => {
  const merge = { bytes: 1000 * MiB, opsPerSecond: 1e6, afterSplitMs: 0, shardsMin: 1 }
  const words = Array.from({ length: 9 }, (_, i) => ({
    on: 's1 s2 s3',
    statistics: { bytes: i * 20 * MiB, readsPerSecond: i * 10 },
  }))
  const operators = settle(cluster(stores(3), words, { merge }))
  const merged = new Set(operators.filter(({ kind }) => kind === 'merge').map(({ shard }) => shard))
  assert.ok(merged.size > 0)
  const begun = (kind: string) => operators.findLastIndex((operator) => operator.kind === kind)
  assert.ok(begun('split') < operators.length)
  for (const { kind, shard } of operators) if (kind === 'split') assert.ok(!merged.has(shard), `shard ${shard}`)
})

test('a hot store transfers leaders, and moves replicas only if no transfer helps', () => {
  const busy = (on: string) => ({ on, statistics: { readsPerSecond: 600 } })
  const calm = (on: string) => ({ on, statistics: { readsPerSecond: 10 } })
  const model = cluster(stores(4), [
    busy('s1 s2 s3'),
    busy('s1 s2 s3'),
    busy('s1 s2 s3'),
    calm('s2 s3 s4'),
    calm('s3 s4 s2'),
  ])
  const first = planned(model, 'balance-load')
  assert.ok(first.length > 0 && first.every(({ kind }) => kind === 'transfer-leader'))
  // All replicas are on hot stores, so the fourth and fifth stores must receive new ones.
  const crowded = cluster(stores(5), ['s1 s2 s3', 's2 s3 s1', 's3 s1 s2', 's1 s2 s3', 's2 s3 s1', 's3 s1 s2'].map(busy))
  const moves = planned(crowded, 'balance-load')
  assert.ok(
    moves.length > 0 &&
      moves.every(({ kind, influence }) => kind === 'move' && ['s4', 's5'].includes(influence[0]?.leader ?? '')),
  )
})

test('a store that is hot because of one key is reported with single-hot-key', () => {
  const keySamples = [{ key: 'k0000', hits: 100 }]
  const statistics = { readsPerSecond: 1900, keySamples }
  const model = cluster(stores(3), [{ on: 's1 s2 s3', statistics }, { on: 's2 s1 s3' }])
  const { operators, decisions } = round(model)
  assert.deepEqual(
    operators.filter(({ scheduler }) => scheduler === 'balance-load'),
    [],
  )
  const decision = decisions.find(({ scheduler }) => scheduler === 'balance-load')
  assert.deepEqual([decision?.refusal, decision?.numbers.hottestKeyShare], ['single-hot-key', 1])
  assert.equal(decision?.numbers.opsPerSecond, 1900)
})

test('replica counts and bytes are balanced in proportion to weights', () => {
  const all = stores(4).map((store, i) => ({ ...store, weight: i === 3 ? 2 : 1 }))
  const words = Array.from({ length: 30 }, () => ({ on: 's1 s2 s3' }))
  const model = cluster(all, words, { replicas: 2 })
  // The two surplus replicas of each shard are removed first, then the rest are balanced.
  settle(model)
  const held = all.map(({ id }) => model.index.store(id)?.planned.replicas ?? 0)
  for (const [i, ideal] of [12, 12, 12, 24].entries()) {
    assert.ok(Math.abs((held[i] ?? 0) - ideal) <= 2, `${held} for 12 12 12 24`)
  }
})

test('a round restores the index, so a dry run matches the real run', () => {
  const model = cluster(
    stores(6),
    Array.from({ length: 40 }, (_, i) => ({ on: i % 2 === 0 ? 's1 s2 s3' : 's2 s3 s1' })),
  )
  const dry = planRound(model.index, { nowMs: 1, round: 7 })
  assert.equal(dry.operators.filter(({ kind }) => kind === 'move').length, 4)
  assert.deepEqual(planRound(model.index, { nowMs: 1, round: 7 }), dry)
  for (const { stores, steps } of dry.operators.map(({ steps, influence }) => ({
    steps,
    stores: influence[0]?.replicas ?? [],
  }))) {
    assert.ok(steps.length > 0 && stores.length === 3)
  }
})

test('planning respects operator limits, snapshot limits and paused schedulers', () => {
  const words = Array.from({ length: 60 }, () => ({ on: 's1 s2 s3' }))
  const all = stores(9).map((store) => (store.id === 's6' ? { ...store, snapshots: 4 } : store))
  const model = cluster(all, words)
  const { operators } = round(model)
  const moves = operators.filter(({ kind }) => kind === 'move')
  const count = new Map<string, number>()
  for (const { steps } of moves) {
    for (const step of steps) {
      if (step.what === 'add-learner' || step.what === 'remove-learner')
        count.set(step.store, (count.get(step.store) ?? 0) + 1)
    }
  }
  assert.ok(moves.length > 0)
  for (const [store, number] of count) assert.ok(number <= 4, `${store} ${number}`)
  assert.equal(count.get('s6'), undefined)
  const paused = planRound(model.index, { nowMs: 1, round: 0, paused: new Set(['balance-replicas']) })
  assert.ok(paused.operators.every(({ scheduler }) => scheduler !== 'balance-replicas'))
  assert.ok(paused.decisions.some(({ reason }) => reason === 'scheduler balance-replicas is paused'))
})

test('balancing skips shards in cooldown and moves others', () => {
  const words = (lastMoveMs: number | undefined) =>
    Array.from({ length: 12 }, (_, i) => ({
      on: 's1 s2 s3',
      statistics: i < 9 ? { lastMoveMs, lastTransferMs: lastMoveMs } : {},
    }))
  const balance = { ...PLAN_SETTINGS_DEFAULT.balance, restMs: 600_000 }
  const moved = (lastMoveMs: number | undefined) =>
    round(cluster(stores(4), words(lastMoveMs), { balance }))
      .operators.filter(({ scheduler }) => scheduler.startsWith('balance-'))
      .map(({ shard }) => shard)
  assert.ok(moved(10_000_000 - 599_000).length > 0)
  assert.ok(moved(10_000_000 - 599_000).every((shard) => shard >= 11))
  assert.ok(moved(10_000_000 - 601_000).some((shard) => shard < 11))
})

test('byte balancing moves a recently moved shard only at twice the tolerance', () => {
  const lately = 10_000_000 - 1_000_000
  const longAgo = 10_000_000 - 3_600_001
  const moves = (mebibytes: number, lastMoveMs: (i: number) => number | undefined): readonly number[] => {
    const shards = Array.from({ length: 20 }, (_, i) => ({
      on: i < 10 ? 's1' : 's2',
      statistics: { bytes: (i < 10 ? mebibytes : 34) * MiB, lastMoveMs: lastMoveMs(i) },
    }))
    return planned(cluster(stores(2), shards, { replicas: 1 }), 'balance-replicas').map(({ shard }) => shard)
  }
  // The store is 80 MiB above its ideal, with a tolerance of 64 MiB.
  assert.equal(moves(50, () => undefined).length, 1)
  assert.deepEqual(
    moves(50, () => lately),
    [],
  )
  assert.equal(moves(50, () => longAgo).length, 1)
  assert.deepEqual(
    moves(50, (i) => (i === 4 ? undefined : lately)),
    [6],
    'the one that was not moved',
  )
  // The store is now 155 MiB above its ideal.
  assert.ok(moves(65, () => lately).length > 0)
})

test('load balancing prefers a shard that removes the whole excess, otherwise the busiest', () => {
  const hot = (loads: readonly number[]): readonly number[] => {
    const shards = loads.map((readsPerSecond) => ({ on: 's1 s2 s3', statistics: { readsPerSecond } }))
    return planned(cluster(stores(3), shards), 'balance-load').map(({ shard }) => shard)
  }
  const small = Array.from({ length: 40 }, () => 10)
  // The hot threshold is the larger of 500 requests per second and 1.3 times the store's share.
  assert.deepEqual(hot([...small, 60]), [], '460 requests per second are below the threshold')
  assert.equal(hot([...small, 90, 200, 150, 60])[0], 43, '400 too many: the largest, because none is enough')
  assert.equal(hot([...small, 60, 40, 50])[0], 44, '50 too many: the smallest that is enough')
})

test('replica balancing waits while repair copies a replica', () => {
  const crowded = Array.from({ length: 12 }, () => ({ on: 's1 s2 s3' }))
  const damaged = cluster(stores(6), [{ on: 's1 s2' }, ...crowded])
  const schedulers = new Set(planRound(damaged.index, { nowMs: 0, round: 0 }).operators.map((each) => each.scheduler))
  assert.deepEqual([schedulers.has('repair'), schedulers.has('balance-replicas')], [true, false])
  const { operators } = planRound(damaged.index, { nowMs: 0, round: 0, paused: new Set(['repair'] as const) })
  assert.ok(operators.some(({ scheduler }) => scheduler === 'balance-replicas'))
})

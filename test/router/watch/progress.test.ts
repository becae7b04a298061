/** Progress events of idle watches are regular, staggered and cheap. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import * as fc from 'fast-check'
import { Timetable } from '../../../src/router/watch/timetable.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { pauseProcess } from '../../support/clocks/virtual-time.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const ALL = { start: '', end: undefined, from: undefined, initial: false, previous: false }
/** What `docs/guides/watch.md` promises. */
const PROGRESS_MS_MAX = 10_000

test('each idle watch gets a progress event at least every ten seconds, staggered across watches', async () => {
  await TestCluster.with({}, async (cluster) => {
    const toldMs = new Map<number, number[]>()
    const watches = Array.from({ length: 300 }, (_, i) => {
      const start = `quiet/${i}/`
      return cluster.router.watch({ ...ALL, start, end: `quiet/${i}0`, initial: i % 7 === 0 })
    })
    const listening = watches.map(async (watch, i) => {
      const moments: number[] = []
      toldMs.set(i, moments)
      for (let events = await watch.next(); events !== undefined; events = await watch.next()) moments.push(Date.now())
    })
    const endMs = Date.now() + 2 * PROGRESS_MS_MAX
    while (Date.now() < endMs) {
      const passing = cluster.router.watch({ ...ALL, start: 'quiet/' })
      await passing.next()
      await delay(50)
      passing.close()
    }
    for (const watch of watches) watch.close()
    await Promise.all(listening)
    for (const [i, moments] of toldMs) {
      const gaps = [...moments, endMs].map((at, place) => at - (moments[place - 1] ?? moments[0] ?? 0))
      assert.ok(moments.length >= 3 && Math.max(...gaps) <= PROGRESS_MS_MAX, `watch ${i} waited ${gaps.join(', ')} ms`)
    }
    const seconds = new Set([...toldMs.values()].map(([, second = 0]) => Math.floor(second / 1000)))
    assert.ok(seconds.size >= 8, `they were told again in ${seconds.size} different seconds`)
  })
})

test('progress events are staggered again after a process pause', async () => {
  await TestCluster.with({ stores: 1 }, async (cluster) => {
    const told: number[][] = []
    const watches = Array.from({ length: 300 }, (_, i) =>
      cluster.router.watch({ ...ALL, start: `quiet/${i}/`, end: `quiet/${i}0` }),
    )
    const listening = watches.map(async (watch, i) => {
      const moments: number[] = []
      told[i] = moments
      for (let events = await watch.next(); events !== undefined; events = await watch.next()) moments.push(Date.now())
    })
    await poll('all have begun', 10_000, async () => told.every((moments) => moments.length > 0))
    pauseProcess(8_000)
    const pausedMs = Date.now()
    await delay(PROGRESS_MS_MAX)
    for (const watch of watches) watch.close()
    await Promise.all(listening)
    const after = told.map((moments) => moments.filter((at) => at >= pausedMs))
    const atOnce = after.filter(([first = 0]) => first < pausedMs + 1_000).length
    assert.ok(atOnce > 200, `only ${atOnce} were due after the pause`)
    const seconds = new Map<number, number>()
    for (const [, again] of after) {
      const second = Math.floor(((again ?? pausedMs + PROGRESS_MS_MAX) - pausedMs) / 1000)
      seconds.set(second, (seconds.get(second) ?? 0) + 1)
    }
    assert.ok(Math.max(...seconds.values()) < 100, `told again, by second: ${JSON.stringify([...seconds])}`)
  })
})

test('the schedule returns each item once, at most one step early and never late', async () => {
  const STEP_MS = 250
  await fc.assert(
    fc.property(fc.array(fc.record({ dueMs: fc.nat(20_000), leaves: fc.boolean() })), (items) => {
      const timetable = new Timetable<number>(STEP_MS)
      const steps = items.map(({ dueMs }, item) => timetable.put(item, dueMs))
      for (const [item, { leaves }] of items.entries()) if (leaves) timetable.forget(item, steps[item] as number)
      const taken: number[] = []
      for (let nowMs = 0; nowMs <= 20_000 + STEP_MS; nowMs += 130) {
        for (const item of timetable.take(nowMs)) {
          taken.push(item)
          const { dueMs } = items[item] as (typeof items)[number]
          assert.ok(nowMs > dueMs - STEP_MS && nowMs < dueMs + STEP_MS, `due at ${dueMs}, given out at ${nowMs}`)
        }
      }
      const staying = items.flatMap(({ leaves }, item) => (leaves ? [] : [item]))
      assert.deepEqual(
        taken.sort((one, other) => one - other),
        staying,
      )
    }),
  )
})

/** `dry_run=true` follows the placement driver's rules and changes nothing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventRecord } from '../../../../src/base/index.ts'
import { checkProblem, startHarness } from '../../../support/gateway/harness.ts'

const RUNNING = { id: '7', kind: 'move', shard: 2, state: 'running', steps: [{ what: 'wait', state: 'running' }] }
const READ_ONLY: readonly string[] = ['show-operator', 'list-schedulers']

test('a valid change is previewed but not applied', async (t) => {
  const h = await startHarness(t)
  h.router.onOperate = (request) =>
    request.what === 'list-schedulers'
      ? { schedulers: [{ name: 'merge', paused: false, pausedUntil: null, lastRunAt: null }] }
      : RUNNING
  const attempt = async (method: string, path: string, body = '') => {
    const answer = await h.ask(`/admin/${path}?dry_run=true`, { method, body })
    assert.equal(answer.status, 200, `${method} ${path}: ${answer.text}`)
    return answer.json()
  }
  assert.deepEqual(await attempt('DELETE', 'operators/7'), RUNNING)
  const labelled = await attempt('PATCH', 'stores/s1', '{"labels":{"zone":null,"host":"a"},"weight":2}')
  assert.deepEqual([labelled.id, labelled.labels], ['s1', { host: 'a', weight: '2' }])
  const announced = await attempt('POST', 'nodes', '{"id":"s9","address":"h:1","labels":{"zone":"z"}}')
  assert.deepEqual([announced.id, announced.state, announced.labels], ['s9', 'registered', { zone: 'z' }])
  const paused = await attempt('POST', 'schedulers/merge/pause', '{"seconds":60}')
  assert.equal(paused.paused, true)
  assert.ok(Date.parse(paused.pausedUntil) > 0)
  assert.deepEqual(await attempt('POST', 'schedulers/merge/resume'), {
    name: 'merge',
    paused: false,
    pausedUntil: null,
    lastRunAt: null,
  })
  for (const [method, path] of [
    ['POST', 'shards/2/comparisons'],
    ['DELETE', 'comparisons/2-a'],
  ] as const)
    assert.equal((await h.ask(`/admin/${path}?dry_run=true`, { method })).status, 204)
  const asked = h.router.operated.map(({ what }) => what)
  assert.deepEqual(
    asked.filter((what) => !READ_ONLY.includes(what)),
    [],
  )
})

test('an invalid change is rejected as in a real run', async (t) => {
  const h = await startHarness(t)
  h.router.onOperate = () => ({ ...RUNNING, state: 'finished' })
  const attempt = (method: string, path: string, body = '') => h.ask(`/admin/${path}?dry_run=true`, { method, body })
  checkProblem(await attempt('DELETE', 'operators/7'), 409, 'OPERATOR_CONFLICT')
  checkProblem(await attempt('DELETE', 'nodes/s1'), 409, 'OPERATOR_CONFLICT')
  checkProblem(await attempt('DELETE', 'nodes/s9'), 404, 'STORE_NOT_FOUND')
  checkProblem(await attempt('PATCH', 'stores/s9', '{"weight":2}'), 404, 'STORE_NOT_FOUND')
  checkProblem(await attempt('POST', 'nodes', '{"id":"s1","address":"h:1"}'), 409, 'OPERATOR_CONFLICT')
  checkProblem(await attempt('POST', 'schedulers/none/resume'), 404, 'SCHEDULER_NOT_FOUND')
})

test('no dry run is audited or measured as an action', async (t) => {
  const events: EventRecord[] = []
  const measured: string[] = []
  const h = await startHarness(t, {
    events: { emit: (event) => void events.push(event), wants: () => true },
    metrics: { observe: (route) => void measured.push(route) },
  })
  h.router.onOperate = () => RUNNING
  const { paths } = (await h.ask('/openapi.json')).json() as {
    paths: Record<string, Record<string, { parameters?: { name: string }[] }>>
  }
  const actions = () => events.filter(({ type }) => type === 'admin_action').length
  let routes = 0
  for (const [route, item] of Object.entries(paths))
    for (const [method, { parameters = [] }] of Object.entries(item)) {
      if (!parameters.some(({ name }) => name === 'dry_run')) continue
      const path = route.replace('{store}', 's1').replace(/\{\w+\}/, '2')
      await h.ask(`${path}?dry_run=true`, { method: method.toUpperCase(), body: '{}' })
      assert.deepEqual([actions(), measured.at(-1)], [0, `${route}?dry_run`])
      routes++
    }
  assert.ok(routes > 20, `${routes} routes`)
  for (const query of ['dry_run=false', 'dry_run=yes', 'dry_run=true&dry_run=false'])
    await h.ask(`/admin/operators/7?${query}`, { method: 'DELETE' })
  assert.equal(actions(), 3)
})

test('every mutating admin route supports dry_run', async (t) => {
  const h = await startHarness(t)
  const { paths } = (await h.ask('/openapi.json')).json() as {
    paths: Record<string, Record<string, { parameters?: { name: string }[] }>>
  }
  let routes = 0
  for (const [path, item] of Object.entries(paths)) {
    if (!path.startsWith('/admin')) continue
    for (const [method, { parameters = [] }] of Object.entries(item)) {
      if (method === 'get') continue
      routes++
      assert.ok(
        parameters.some(({ name }) => name === 'dry_run'),
        `${method} ${path} ignores dry_run`,
      )
    }
  }
  assert.ok(routes > 20, `${routes} routes`)
})

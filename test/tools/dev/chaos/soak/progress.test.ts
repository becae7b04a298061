/** A soak test fails if one of its workloads completes no work. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../../../../src/base/index.ts'
import type { Client } from '../../../../../src/client/index.ts'
import { CLIENT_SCOPE } from '../../../../../src/client/locking/client-scope.ts'
import { errorValue, FlotillaError } from '../../../../../src/protocol/index.ts'
import { Queue } from '../../../../../src/recipes/index.ts'
import { Progress } from '../../../../../tools/dev/chaos/soak/soak.ts'
import { featureWorkloads, repeat } from '../../../../../tools/dev/chaos/soak/workloads.ts'

test('a soak workload must progress before and after healing, without a long stall', () => {
  const passes = (healedMinute: number, minutes: readonly number[]): boolean => {
    const progress = new Progress(0)
    for (const minute of minutes) progress.record(minute * 60_000)
    return progress.failure(healedMinute * 60_000) === undefined
  }
  for (const minutes of [[], [1, 2], [4]]) assert.equal(passes(3, minutes), false, `${minutes}`)
  assert.equal(passes(3, [1, 4]), true)
  assert.equal(passes(10, [1, 6, 11]), true)
  assert.equal(passes(10, [1, 7, 11]), false)
  assert.equal(passes(10, [7, 11]), false)
})

test('a refused lock, a lost or empty snapshot, an empty queue and a restarting watch are not progress', async (t) => {
  const error = (code: 'PRECONDITION_FAILED' | 'SNAPSHOT_LOST') => new FlotillaError(errorValue(code, 'injected'))
  const snapshotOf = (...entries: unknown[]) => ({ snapshot: () => ({ scan: () => entries, close() {} }) })
  const watchOf = (...events: unknown[]) => ({ json: () => ({ watch: () => events }) })
  const put = (value: number) => ({ type: 'put', value })
  const outcomeOf = async (name: string, methods: object): Promise<string> => {
    const lock = () => Promise.reject(error('PRECONDITION_FAILED'))
    const db = { [CLIENT_SCOPE]: () => ({ namespace: new Uint8Array() }), lock, ...methods } as unknown as Client
    const workload = featureWorkloads(db, new SeededRandom(1)).find((each) => each.name === name) ?? assert.fail(name)
    const outcomes: string[] = []
    await repeat(workload, AbortSignal.abort(), (outcome) => outcomes.push(outcome))
    return outcomes.join()
  }
  t.mock.method(Queue.prototype, 'take', async () => undefined)
  assert.equal(await outcomeOf('job', {}), 'idle')
  assert.equal(await outcomeOf('lock', {}), 'idle')
  assert.equal(await outcomeOf('snapshot', snapshotOf(Promise.reject(error('SNAPSHOT_LOST')))), 'idle')
  assert.equal(await outcomeOf('snapshot', snapshotOf()), 'idle')
  assert.equal(await outcomeOf('snapshot', snapshotOf({ value: '0' })), 'ok')
  assert.equal(await outcomeOf('watch', watchOf(put(1), { type: 'restart' }, put(2))), 'idle')
  assert.equal(await outcomeOf('watch', watchOf(put(1), put(2))), 'ok')
})

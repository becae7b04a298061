/** Routing of the driver's requests. After a failover, the new driver must not wait for its dead predecessor. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LeaderCalls } from '../../src/placement/leader-calls.ts'
import type { Store } from '../../src/store/index.ts'
import type { Transport } from '../../src/transport/index.ts'

const SHARD = 7
const MEMBERS = ['s1', 's2', 's3']

/** The targets of `times` attempts that all go without a reply. */
function asked(
  times: number,
  { heard, beside, absent = [] }: { heard?: string; beside?: string; absent?: readonly string[] },
): readonly string[] {
  const targets: string[] = []
  const transport = {
    isAbsent: (peer: string) => absent.includes(peer),
    request(to: string, _body: Uint8Array, _timeoutMs: number, done: (answer: string) => void) {
      targets.push(to)
      done('no-answer')
    },
    flush() {},
  } as unknown as Transport
  const calls = new LeaderCalls({ transport, leaderOf: () => heard })
  // The driver's store is not among the candidates, but has a local replica that knows a leader.
  calls.start({ id: 's9', replicas: new Map([[SHARD, { leaderStore: beside }]]) } as unknown as Store)
  for (let i = 0; i < times; i++) {
    calls.callLeader(SHARD, MEMBERS, { kind: 'describe', shards: [SHARD] }, 100, (reply) =>
      assert.equal(reply, undefined),
    )
  }
  return targets
}

test('the leader comes from heartbeats, or from the local replica before the first heartbeat', () => {
  assert.deepEqual(asked(1, { heard: 's2', beside: 's3' }), ['s2'])
  assert.deepEqual(asked(1, { beside: 's3' }), ['s3'])
  assert.deepEqual([...asked(3, {})].sort(), MEMBERS)
})

test('an unreachable store is skipped while another member is reachable', () => {
  assert.deepEqual(asked(4, { heard: 's2', absent: ['s2'] }).includes('s2'), false)
  assert.deepEqual(asked(4, { beside: 's1', absent: ['s1'] }).includes('s1'), false)
  // If all stores appear unreachable, the fault may be local, so still try one.
  assert.equal(asked(1, { heard: 's2', absent: MEMBERS }).length, 1)
})

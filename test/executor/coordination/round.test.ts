/** The polls and commands on which a round acts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from '../../../src/base/index.ts'
import { Round } from '../../../src/executor/coordination/round.ts'
import { RETRY, WaitList } from '../../../src/executor/coordination/wait-list.ts'
import type { OperationName } from '../../../src/protocol/coordination/index.ts'
import { Queue } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

test('the stored grant of an earlier poll does not end a poll that arrives during the round', async () => {
  const waiters = new WaitList()
  const responses: [number, unknown][] = []
  const poll = (sequence: number): void => {
    const command = { deadlineMs: 10_000, complete: (outcome: unknown) => responses.push([sequence, outcome]) }
    waiters.add(command as never, { name: 'locks/acquire', request: 'r', sequence, wait: 1_000 } as never, 0)
  }
  const evaluation = {
    fetch: async () => poll(2),
    async *grants() {
      yield { id: 'r/1', undo: () => assert.fail('the round has not seen the poll that renounces the grant') }
    },
    has: async () => false,
  }
  poll(1)
  const context = { clock: { nowMs: () => 0 } }
  await new Round(context as never, { fill: 0 } as never, evaluation as never, waiters.ordered).evaluate([])
  assert.deepEqual(responses, [[1, RETRY]])
  assert.equal(waiters.get('r')?.mayHold, true, 'the next round must undo the grant')
})

test('a renewal does not wait for the rounds of large jobs that were returned before it', () =>
  TestCluster.with({ stores: 1 }, async ({ client, router }) => {
    const send = (name: OperationName, fields: object) => router.coordinate(name, 'q', fields, {})
    const receipts: string[] = []
    for (let i = 0; i < 8; i++) {
      await new Queue(client, 'q').push(new Uint8Array(LIMITS.valueBytesMax))
      const { jobs } = (await send('queues/take', { ttl: 600, request: `r${i}` })) as { jobs: { receipt: string }[] }
      receipts.push(jobs[0]?.receipt ?? assert.fail())
    }
    const order: string[] = []
    await Promise.all(
      receipts.map(async (receipt, i) => {
        const name = i === 7 ? 'queues/renew' : 'queues/give-back'
        await send(name, { receipt })
        order.push(name)
      }),
    )
    assert(order.indexOf('queues/renew') < 4, order.join())
  }))

test('a renewal joins the next round, whatever the deadlines of the commands before it', () =>
  TestCluster.with({ stores: 1 }, async ({ client, router }) => {
    await new Queue(client, 'q').push('job')
    const { jobs } = (await router.coordinate('queues/take', 'q', { ttl: 600, request: 'r' }, {})) as {
      jobs: { receipt: string }[]
    }
    const order: string[] = []
    const send = async (name: OperationName, receipt: string | undefined, timeoutMs: number): Promise<void> => {
      await router.coordinate(name, 'q', { receipt }, { timeoutMs })
      order.push(name)
    }
    const receipts: (string | undefined)[] = []
    for (let i = 0; i < 4; i++) {
      await new Queue(client, 'q').push('job')
      const taken = await router.coordinate('queues/take', 'q', { ttl: 600, request: `r${i}` }, {})
      receipts.push((taken as { jobs: { receipt: string }[] }).jobs[0]?.receipt)
    }
    await Promise.all([
      ...receipts.map((receipt, i) => send('queues/give-back', receipt, 2_000 * (i + 1))),
      send('queues/renew', jobs[0]?.receipt, 30_000),
    ])
    assert(order.indexOf('queues/renew') < 3, order.join())
  }))

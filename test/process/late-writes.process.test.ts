/** Writes that wait for a process that SIGSTOP has paused. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, connect } from '../../src/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { shareCluster, withCluster } from '../support/process-cluster.ts'

const WAIT_MS = 60_000
/** A resumed process would have applied its waiting writes by then. */
const SETTLE_MS = 2_000

const onCluster = shareCluster({ broker: ANY_BROKER, shards: 1 })

const overwrite = (db: Client, key: string) => poll('the new value', WAIT_MS, () => db.put(key, 'new'))

for (const [name, limits] of Object.entries({
  'timed out': () => ({ timeout: 1_000 }),
  'was aborted': () => ({ timeout: 60_000, signal: AbortSignal.timeout(1_000) }),
}))
  test(`a put that ${name} at a stopped gateway does not overwrite the next one`, () =>
    onCluster(async (cluster) => {
      const gateway = await cluster.startGateway(name.replace(' ', '-'))
      await using db = await connect(`http://${gateway.address}`)
      await using other = await connect(`http://${cluster.address('s1')}`)
      await db.put(name, 'first')
      gateway.process.signal('SIGSTOP')
      try {
        await assert.rejects(db.put(name, 'old', limits()), { outcome: 'unknown' })
        await overwrite(other, name)
      } finally {
        gateway.process.signal('SIGCONT')
      }
      await delay(SETTLE_MS)
      assert.equal(await db.text().get(name), 'new')
    }))

test('a put that is sent late in a long pause of its gateway succeeds', () =>
  onCluster(async (cluster) => {
    const gateway = await cluster.startGateway('patient')
    await using db = await connect(`http://${gateway.address}`)
    await db.put('patient', 'first')
    gateway.process.signal('SIGSTOP')
    await delay(7_000)
    const written = db.put('patient', 'second', { timeout: 5_000 })
    await delay(100)
    gateway.process.signal('SIGCONT')
    await written
    assert.equal(await db.text().get('patient'), 'second')
  }))

test('a put that timed out at a stopped store has no effect', () =>
  withCluster({ broker: ANY_BROKER, stores: 1, shards: 1 }, async (cluster) => {
    await using db = await connect(cluster.broker.url)
    await db.put('k', 'first')
    cluster.pause('s1')
    await assert.rejects(db.put('k', 'old', { timeout: 500 }), { outcome: 'unknown' })
    await delay(1_000)
    cluster.continue('s1')
    await delay(SETTLE_MS)
    assert.equal(await db.text().get('k'), 'first')
  }))

/** Requests that refer to gigabytes of stored values leave three stores within 1 GiB each, serving a checked workload. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import net from 'node:net'
import { test } from 'node:test'
import { connect, FlotillaError } from '../../src/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { withCluster } from '../support/process-cluster.ts'
import { scaled } from '../support/scale.ts'

const MiB = 1024 * 1024
const PATIENT = { timeout: 60_000 }
/** Even the smaller number of responses exceeds the limit, if a store holds them all. */
const GETS = Math.min(3000, scaled(1200))
const SCAN = 'GET /kv?prefix=big/ HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n'
/** The default for a process that is limited to 1 GiB. */
const config = { store: { memoryBytes: '256MiB' } }

function peakBytes(pid: number | undefined): number {
  return 1024 * Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
}

test('touches, gets and unread scans of large values', { skip: process.platform !== 'linux' }, (t) =>
  withCluster({ broker: ANY_BROKER, shards: 2, config }, async (cluster) => {
    const url = new URL(`http://${cluster.address('s1')}`)
    const client = await connect(url.origin)
    t.after(() => client.close())
    const value = randomBytes(MiB)
    for (let i = 0; i < 64; i++) await client.put(`big/${i}`, value, { ...PATIENT, idempotencyKey: `put-${i}` })
    const load = cluster.load('memory', { keys: await cluster.keysPerShard(3), clients: 3, thinkMsMax: 100 })

    const touches = Array.from({ length: 3000 }, (_, i) => ({ op: 'touch', key: 'big/0', ttl: 3600 + i }) as const)
    await client.batch(touches, { ...PATIENT, atomic: true, idempotencyKey: 'touches' })
    await cluster.kill9('s2')
    await cluster.start('s2')
    await cluster.waitReady('s2')

    const get = async (key: string): Promise<void> => {
      try {
        assert(value.equals((await client.get(key, PATIENT)) ?? assert.fail(key)))
      } catch (error) {
        // A slow machine needs more than the longest timeout.
        if (!(error instanceof FlotillaError && error.retryable)) throw error
        await get(key)
      }
    }
    await Promise.all([load.succeed(50), ...Array.from({ length: GETS }, (_, i) => get(`big/${i % 64}`))])

    const sockets = Array.from({ length: 500 }, () => net.connect(Number(url.port), url.hostname).pause())
    try {
      for (const socket of sockets) socket.on('error', () => {}).write(SCAN)
      await cluster.untilReported('memory-pressure')
      await load.succeed(50)
    } finally {
      for (const socket of sockets) socket.destroy()
    }
    for (const id of cluster.ids) {
      const bytes = peakBytes(cluster.process(id).pid)
      assert(bytes < 1024 * MiB, `${id} used ${bytes} bytes`)
    }
    await cluster.untilCleared('memory-pressure')
    await load.verify(cluster.readers())
  }),
)

/** Each fault of the chaos tool produces its health finding, which clears once the fault is healed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../../../src/base/index.ts'
import type { StatusDocument } from '../../../../src/gateway/documents/index.ts'
import { ChaosCluster } from '../../../../tools/dev/chaos/chaos-cluster.ts'
import { FAULTS } from '../../../../tools/dev/chaos/faults.ts'
import { Recorder } from '../../../../tools/dev/chaos/recorder.ts'
import { ANY_BROKER } from '../../../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { claimNetwork } from '../../../support/network-lock.ts'

const WAIT_MS = 90_000
/** After `kill-all` no store can report, and a leader transfer or a move is not a problem. */
const WITHOUT_FINDING = ['kill-all', 'transfer', 'move']
/** Not caused by a fault: the gateways of this cluster have tokens, and its broker has none. */
const STANDING = 'broker-open'

/** Chooses the strongest form of each fault, because a mild delay is within the supported range. */
class Strongest extends SeededRandom {
  override between(_least: number, most: number): number {
    return most
  }
}

test('each fault is reported and clears', async (t) => {
  t.after(await claimNetwork())
  const chaos = await ChaosCluster.open({
    broker: ANY_BROKER,
    stores: 3,
    shards: 2,
    recorder: new Recorder(),
    print() {},
  })
  t.after(() => chaos.close())
  const { cluster } = chaos
  await cluster.startAll()
  chaos.starts = (await cluster.dataShards()).map(({ start = '' }) => start)
  const untilClear = async (codes: readonly string[]): Promise<void> => {
    for (const id of cluster.ids)
      await poll(`${id} reports a healthy cluster`, WAIT_MS, async () => {
        const { findings = [] } = (await cluster.json(id, '/admin/status')) as StatusDocument
        assert.deepEqual(
          findings.filter(({ code, severity }) => code !== STANDING && (severity !== 'info' || codes.includes(code))),
          [],
        )
        return true
      })
  }
  for (const fault of FAULTS)
    await t.test(fault.name, { skip: fault.impossible?.(chaos) ?? false }, async () => {
      // This finding outlasts the faults that cause it.
      await untilClear(['loss', 'reset'].includes(fault.name) ? ['messages-lost'] : [])
      const expected: string[] = []
      const reports = async (id: string): Promise<boolean> => {
        assert((await cluster.findings(id)).some((code) => expected.includes(code)))
        return true
      }
      const lasts = async (_: number, ...findings: readonly string[]): Promise<number> => {
        expected.push(...findings)
        const observers = chaos.sound.length > 0 && fault.name !== 'pair' ? chaos.sound : cluster.running
        if (findings.length > 0)
          await poll(`the status reports ${findings}`, WAIT_MS, () => Promise.any(observers.map(reports)))
        return 0
      }
      assert.equal(await fault.run(chaos, new Strongest(1), { begins() {}, lasts, ends() {} }), 'done')
      assert.equal(expected.length === 0, WITHOUT_FINDING.includes(fault.name))
      await untilClear(expected)
    })
  assert.deepEqual(chaos.failures, [])
})

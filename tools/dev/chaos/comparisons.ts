/** Makes the replicas compare themselves throughout a run. Any finding fails it, whether it is real or a false alarm. */
import assert from 'node:assert/strict'
import type { ComparisonDocument, ConsistencyDocument } from '../../../src/protocol/index.ts'
import { FatalPollError, poll } from '../cluster/poll.ts'
import type { ChaosCluster } from './chaos-cluster.ts'

const VIA = 's1'
const SAMPLE_MS = 1_000
const WAIT_MS = 300_000

export class Comparisons {
  readonly #chaos: ChaosCluster
  /** By pid, because a restart resets the counter. */
  readonly #hashes = new Map<number | undefined, number>()
  #timer: NodeJS.Timeout | undefined

  constructor(chaos: ChaosCluster) {
    this.#chaos = chaos
  }

  /** A finding that clears again still fails the run, because the placement driver logs it as an error. */
  async start(): Promise<void> {
    const settings = { placement: { consistency: { interval: '2s' } } }
    await poll('comparisons are scheduled', WAIT_MS, () => this.#chaos.send(VIA, 'PATCH', '/admin/config', settings))
    this.#timer = setInterval(() => void this.#sample(), SAMPLE_MS)
  }

  /** The cluster must be healed, and the workloads stopped. Returns a line for the report. */
  async finish(): Promise<string> {
    const { cluster } = this.#chaos
    await poll('the schedule has compared every shard', WAIT_MS, async () => {
      const { findings, uncheckedShards } = (await cluster.json(VIA, '/admin/consistency')) as ConsistencyDocument
      if (findings.length > 0) throw new FatalPollError(`replicas differ: ${JSON.stringify(findings)}`)
      return uncheckedShards === 0
    })
    await this.#sample()
    const hashes = [...this.#hashes.values()].reduce((sum, count) => sum + count, 0)
    assert(hashes > 0, 'no replica was hashed')
    const shards = await poll('a last comparison of every shard completes', WAIT_MS, async () => {
      const all = await cluster.dataShards(VIA)
      for (const { id } of all) await this.#compare(id)
      return all.length
    })
    return `scheduled comparisons hashed ${hashes} replicas; at the end, all ${shards} shards have equal replicas`
  }

  close(): void {
    clearInterval(this.#timer)
  }

  async #compare(shard: number): Promise<void> {
    const chaos = this.#chaos
    const { id } = (await chaos.send(VIA, 'POST', `/admin/shards/${shard}/comparisons`, {})) as ComparisonDocument
    const result = await poll(`the comparison of shard ${shard} ends`, WAIT_MS / 5, async () => {
      const comparison = (await chaos.cluster.json(VIA, `/admin/comparisons/${id}`)) as ComparisonDocument
      return comparison.state !== 'running' && comparison
    })
    if (result.state === 'different') throw new FatalPollError(`replicas differ: ${JSON.stringify(result)}`)
    assert.equal(result.state, 'equal', JSON.stringify(result))
  }

  /** A fault may prevent a response. */
  async #sample(): Promise<void> {
    const { cluster, sound } = this.#chaos
    await Promise.allSettled(
      sound.map(async (id) => {
        this.#hashes.set(cluster.process(id).pid, await cluster.metric(id, 'storage_replica_hashes_total'))
      }),
    )
  }
}

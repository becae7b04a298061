/**
 * A cluster of real processes with checked workloads. `withCluster` always cleans up, prints the store logs on failure,
 * and fails the test if a store logged an unexpected error.
 */

import assert from 'node:assert/strict'
import type { SchedulerName } from '../../shard-map/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { type ClusterOptions, ProcessCluster as PlainCluster } from '../../tools/dev/cluster/process-cluster.ts'
import { HttpTarget } from './http-target.ts'
import { Workload, type WorkloadOptions } from './workload.ts'

const FINDING_MS = 90_000
const ADMIN_MS = 60_000

export async function withCluster(
  options: ClusterOptions,
  run: (cluster: ProcessCluster) => Promise<void>,
): Promise<void> {
  const cluster = await ProcessCluster.create(options)
  try {
    await cluster.startAll()
    await run(cluster)
    cluster.assertQuiet()
  } catch (error) {
    process.stderr.write(`${cluster.logs()}\n`)
    throw error
  } finally {
    await cluster.cleanUp()
  }
}

export class ProcessCluster extends PlainCluster {
  readonly #loads: Workload[] = []

  /** Starts a workload on the running stores. It stops with the cluster at the latest. */
  load(name: string, options: WorkloadOptions & { readonly timeoutMs?: number }): Workload {
    const target = new HttpTarget(() => this.addresses, options.clients, options.timeoutMs)
    const load = new Workload(name, target, options)
    this.#loads.push(load)
    return load.start()
  }

  async untilReported(code: string, via?: string): Promise<void> {
    await poll(`the status reports ${code}`, FINDING_MS, async () => (await this.findings(via)).includes(code))
  }

  async untilCleared(code: string): Promise<void> {
    await poll(`${code} has cleared`, FINDING_MS, async () => !(await this.findings()).includes(code))
  }

  async pauseScheduler(name: SchedulerName): Promise<void> {
    await this.#postIdempotent(`/admin/schedulers/${name}/pause`, { seconds: 3_600 })
  }

  /** Pausing a scheduler does not stop the operators that it has started. */
  async waitForOperators(): Promise<void> {
    const via = this.running[0] ?? assert.fail('no store is running')
    await poll('no operator is running', ADMIN_MS, async () => {
      const { operators } = (await this.json(via, '/admin/operators')) as { operators: { endedAt: string | null }[] }
      return operators.every(({ endedAt }) => endedAt !== null)
    })
  }

  async resumeScheduler(name: SchedulerName): Promise<void> {
    await this.#postIdempotent(`/admin/schedulers/${name}/resume`, {})
  }

  /** Retries, because the placement group may be electing a leader. */
  async #postIdempotent(path: string, body: object): Promise<void> {
    const via = this.running[0] ?? assert.fail('no store is running')
    await poll(`POST ${path} succeeds`, ADMIN_MS, async () => {
      const response = await this.http(via, { method: 'POST', path, body: JSON.stringify(body) })
      assert.equal(response.status, 200, response.body.toString())
      return true
    })
  }

  /** One target per store, for the final reads of a workload. */
  readers(ids: readonly string[] = this.running): HttpTarget[] {
    return ids.map((id) => new HttpTarget(() => [this.address(id)], 1))
  }

  override async cleanUp(): Promise<void> {
    for (const load of this.#loads) load.cancel()
    await super.cleanUp()
    await Promise.all(this.#loads.map((load) => load.stop()))
  }
}

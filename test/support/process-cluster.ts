/**
 * A cluster of real processes with checked workloads. `withCluster` always cleans up, prints the store logs on failure,
 * and fails the test if a store logged an unexpected error.
 *
 * The placement schedulers are paused, so that only the test and elections move leaders and replicas. A test that needs
 * one calls `resumeScheduler`.
 */

import assert from 'node:assert/strict'
import { after } from 'node:test'
import { SCHEDULERS, type SchedulerName } from '../../shard-map/index.ts'
import { problem } from '../../tools/dev/cluster/http.ts'
import { FatalPollError, poll } from '../../tools/dev/cluster/poll.ts'
import { type ClusterOptions, ProcessCluster as PlainCluster } from '../../tools/dev/cluster/process-cluster.ts'
import { HttpTarget } from './http-target.ts'
import { Workload, type WorkloadOptions } from './workload.ts'

const FINDING_MS = 90_000
const ADMIN_MS = 60_000
const WRITE_MS = 30_000

type Scenario = (cluster: ProcessCluster) => Promise<void>

export async function withCluster(options: ClusterOptions, run: Scenario): Promise<void> {
  const cluster = await ProcessCluster.create(options)
  await runOrCleanUp(cluster, run)
  await cluster.cleanUp()
}

/**
 * Like `withCluster`, but the tests of the enclosing file or suite share one cluster. Each finds all stores running, and
 * the data of the earlier tests. A failure discards the cluster, so that it does not fail the later tests too.
 */
export function shareCluster(options: ClusterOptions): (run: Scenario) => Promise<void> {
  let idle: ProcessCluster | undefined
  after(() => idle?.cleanUp())
  return async (run) => {
    const cluster = idle ?? (await ProcessCluster.create(options))
    idle = undefined
    await runOrCleanUp(cluster, run)
    idle = cluster
  }
}

async function runOrCleanUp(cluster: ProcessCluster, run: Scenario): Promise<void> {
  try {
    await cluster.startAll()
    await run(cluster)
    cluster.assertQuiet()
  } catch (error) {
    process.stderr.write(`${cluster.logs()}\n`)
    await cluster.cleanUp()
    throw error
  }
}

export class ProcessCluster extends PlainCluster {
  readonly #loads: Workload[] = []
  #initialPause: Promise<void> | undefined

  /** The first call also pauses the schedulers. The pauses are replicated, and survive restarts. */
  override async startAll(): Promise<void> {
    const ready = super.startAll()
    this.#initialPause ??= this.#pauseAllSchedulers()
    await Promise.all([ready, this.#initialPause])
  }

  /**
   * No setting pauses a scheduler, but a new placement leader waits 3 s before its first round. If the pauses take
   * longer, the operators of that round end before the test begins.
   */
  async #pauseAllSchedulers(): Promise<void> {
    const commitEntry = (): Promise<void> => this.pauseScheduler('balance-leaders')
    // Only one request polls while the stores start.
    await commitEntry()
    await Promise.all(SCHEDULERS.map((name) => this.pauseScheduler(name)))
    // Operators that were planned while the pauses were uncommitted precede this entry in the log.
    await commitEntry()
    await poll('no operator is running', ADMIN_MS, async () => {
      const document = await this.json(this.#firstRunning(), '/admin/operators')
      return (document as { operators: { endedAt: string | null }[] }).operators.every(
        ({ endedAt }) => endedAt !== null,
      )
    })
  }

  /** Repeats the write after the errors that an election can cause, and fails on any other. */
  async put(key: string, value: string, via = this.#firstRunning()): Promise<void> {
    await poll(`a write of ${key} succeeds`, WRITE_MS, async () => {
      const response = await this.http(via, { method: 'PUT', path: `/kv/${key}`, body: value })
      if (response.status === 204) return true
      const { retryable, outcome } = problem(response) ?? {}
      const message = `${response.status} ${response.body}`
      throw retryable || outcome === 'unknown' ? new Error(message) : new FatalPollError(message)
    })
  }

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

  /** Operators that the scheduler has already started continue. */
  async pauseScheduler(name: SchedulerName): Promise<void> {
    await this.#postIdempotent(`/admin/schedulers/${name}/pause`, { seconds: 3_600 })
  }

  async resumeScheduler(name: SchedulerName): Promise<void> {
    await this.#postIdempotent(`/admin/schedulers/${name}/resume`, {})
  }

  /** Retries, because the placement group may be electing a leader. */
  async #postIdempotent(path: string, body: object): Promise<void> {
    await poll(`POST ${path} succeeds`, ADMIN_MS, async () => {
      const response = await this.http(this.#firstRunning(), { method: 'POST', path, body: JSON.stringify(body) })
      assert.equal(response.status, 200, response.body.toString())
      return true
    })
  }

  #firstRunning(): string {
    const [first] = this.running
    if (first === undefined) throw new FatalPollError('no store is running')
    return first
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

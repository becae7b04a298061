/** Workers for the tests of queues in virtual time. */
import type { Results } from '../../../src/protocol/coordination/index.ts'
import type { Item, Queue, WorkOptions } from '../../../src/recipes/index.ts'
import type { Router } from '../../../src/router/index.ts'

/** Runs a worker for `durationMs`, and returns its deliveries. */
export async function workFor(
  queue: Queue,
  durationMs: number,
  handler: (job: Item, delivery: number) => unknown = () => {},
  options: WorkOptions = {},
): Promise<Item[]> {
  const jobs: Item[] = []
  const stop = new AbortController()
  setTimeout(() => stop.abort(), durationMs)
  await queue.work((job) => handler(job, jobs.push(job)), { onError() {}, ...options, signal: stop.signal })
  return jobs
}

/** Takes a job of the queue `q` for a second, and never renews its lease. */
export async function deadWorkerTake(router: Router, request: string) {
  const { jobs } = (await router.coordinate('queues/take', 'q', { request, ttl: 1 }, {})) as Results['queues/take']
  return jobs[0]
}

/** Observes a running cluster through its metrics. */
import { type Clock, sleep } from '../../src/base/index.ts'
import { OperatingError } from '../operating-error.ts'
import { fetchText } from '../systems/index.ts'

interface Watched {
  readonly metricsUrls: readonly string[]
}

const SPREAD_MS_MAX = 600_000

/** Waits for leader balancing to finish: no leader has changed for `stillMs`. */
export async function leadersStay(running: Watched, stillMs: number, clock: Clock): Promise<void> {
  const untilMs = clock.nowMs() + SPREAD_MS_MAX
  for (let before = -1; ;) {
    const changes = await sumOf(running, 'raft_leader_changes_total')
    if (changes === before) return
    if (clock.nowMs() > untilMs)
      throw new OperatingError(`leaders still change ${SPREAD_MS_MAX / 60_000} minutes after the start`)
    before = changes
    await sleep(clock, stillMs)
  }
}

/** Sums a metric. A store that does not respond counts as 0, so callers must poll. */
export async function sumOf(running: Watched, metric: string): Promise<number> {
  return (await valuesOf(running, metric)).reduce<number>((sum, value) => sum + (value ?? 0), 0)
}

/** For each store; undefined for one that does not answer. */
export async function valuesOf({ metricsUrls }: Watched, metric: string): Promise<readonly (number | undefined)[]> {
  const pattern = new RegExp(`^${metric}(?:\\{[^}]*\\})? (\\S+)`, 'm')
  const pages = await Promise.all(metricsUrls.map(fetchText))
  return pages.map((page) => {
    const found = pattern.exec(page?.body ?? '')
    return found === null ? undefined : Number(found[1])
  })
}

/**
 * Replaces the event loop lag metrics of `prom-client`, keeping their names. Its monitor samples every 10 ms, which
 * would dominate an idle store's CPU use, and it counts that interval as lag.
 */
import { Gauge, type Registry } from 'prom-client'

const MS_PER_SECOND = 1e3

/** Timer delays since the last `reset`, in milliseconds. */
export interface LoopDelayStats {
  readonly min: number
  readonly max: number
  readonly mean: number
  readonly stddev: number
  /** `percent` is from 0 to 100. */
  percentile(percent: number): number
  reset(): void
}

/** `registry` must already contain the default metrics. */
export function replaceLoopLag(registry: Registry, delay: LoopDelayStats): void {
  const readers: (() => void)[] = []
  const add = (figure: string, help: string, readMs: () => number, collect?: () => void): void => {
    const name = `nodejs_eventloop_lag_${figure}_seconds`
    registry.removeSingleMetric(name)
    const gauge = new Gauge({ name, help, registers: [registry], ...(collect === undefined ? {} : { collect }) })
    readers.push(() => gauge.set(readMs() / MS_PER_SECOND))
  }
  // The first gauge collects for all of them, because they share one reset.
  add(
    'min',
    'The minimum recorded event loop delay.',
    () => delay.min,
    () => {
      for (const read of readers) read()
      delay.reset()
    },
  )
  add('max', 'The maximum recorded event loop delay.', () => delay.max)
  add('mean', 'The mean of the recorded event loop delays.', () => delay.mean)
  add('stddev', 'The standard deviation of the recorded event loop delays.', () => delay.stddev)
  add('p50', 'The 50th percentile of the recorded event loop delays.', () => delay.percentile(50))
  add('p90', 'The 90th percentile of the recorded event loop delays.', () => delay.percentile(90))
  add('p99', 'The 99th percentile of the recorded event loop delays.', () => delay.percentile(99))
}

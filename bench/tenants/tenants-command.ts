/** Both tenants use the HTTP client, the same gateway and the same shard. The light one sends puts in an open loop. */
import { createHash, randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import type { Command } from 'commander'
import { type Client, connect } from '../../src/index.ts'
import { medianWithRange } from '../compare/index.ts'
import { markdownTable } from '../markdown-table.ts'
import { OperatingError } from '../operating-error.ts'
import { whole } from '../run/index.ts'
import { FlotillaSystem, packageRoot, withServersAndData } from '../systems/index.ts'

const INTERVAL_MS = 20
const SETTLE_MS = 2_000

type Flags = Record<'callers' | 'rate' | 'rounds' | 'seconds', string>
type Sample = Record<'floodRate' | 'p50Ms' | 'p99Ms' | 'errors', number>

export function addTenants(program: Command, print: (line: string) => void): void {
  program
    .command('tenants')
    .description('measure a light tenant beside a flooding one, with and without a rate limit')
    .option('--callers <n>', 'concurrent callers of the flooding tenant', '4000')
    .option('--rate <n>', 'its rate limit in the last measurement', '2000')
    .option('--rounds <n>', 'number of measurements, whose median and range are printed', '1')
    .option('--seconds <n>', 'duration of the warm-up and of each measurement', '15')
    .action((flags: Flags) => run(flags, print))
}

async function run(flags: Flags, print: (line: string) => void): Promise<void> {
  const callers = whole('--callers', flags.callers, 1, 100_000)
  const rate = whole('--rate', flags.rate, 1, 1_000_000)
  const rounds = whole('--rounds', flags.rounds, 1, 100)
  const durationMs = 1000 * whole('--seconds', flags.seconds, 1, 3_600)
  const secret = randomUUID()
  const tokens = [{ name: 'light' }, { name: 'unlimited' }, { name: 'limited', rate }].map((token) => {
    const hash = `sha256:${createHash('sha256')
      .update(token.name + secret)
      .digest('hex')}`
    return { ...token, role: 'write', hash }
  })
  await withServersAndData(tmpdir(), async (children, directory) => {
    const system = new FlotillaSystem(children, { gateway: { tokens }, splitsByLoad: false })
    const missing = system.missing()
    if (missing !== undefined) throw new OperatingError(missing)
    const running = await system.start(directory)
    const url = new URL(running.metricsUrls[0] ?? '').origin
    await using light = await connect(url, { token: `light${secret}` })
    const rows: string[][] = []
    for (const flood of ['unlimited', 'none', 'unlimited', 'limited']) {
      const completed = new Int32Array(new SharedArrayBuffer(4))
      const workerData = { url, token: flood + secret, callers: flood === 'none' ? 0 : callers, completed }
      const worker = new Worker(join(packageRoot(), 'dist/bench/tenants/flood.js'), { workerData })
      await sleep(SETTLE_MS)
      const samples: Sample[] = []
      while (samples.length < rounds) samples.push(await measure(light, completed, durationMs))
      const column = (field: keyof Sample): number[] => samples.map((sample) => sample[field])
      rows.push([
        flood,
        medianWithRange(column('floodRate')),
        medianWithRange(column('p50Ms'), 1),
        medianWithRange(column('p99Ms'), 1),
        String(column('errors').reduce((sum, errors) => sum + errors)),
      ])
      await worker.terminate()
    }
    await running.stop()
    // The first row is the warm-up.
    print(
      markdownTable([['Flood', 'Its puts/s', 'Light p50 ms', 'Light p99 ms', 'Light errors'], ...rows.slice(1)]).join(
        '\n',
      ),
    )
  })
}

async function measure(db: Client, floodPuts: Int32Array, durationMs: number): Promise<Sample> {
  Atomics.store(floodPuts, 0, 0)
  const puts: Promise<number>[] = []
  let errors = 0
  for (const untilMs = performance.now() + durationMs; performance.now() < untilMs; await sleep(INTERVAL_MS)) {
    const sentMs = performance.now()
    puts.push(
      db
        .put('light', 'value')
        .catch(() => errors++)
        .then(() => performance.now() - sentMs),
    )
  }
  const floodRate = (1000 * Atomics.load(floodPuts, 0)) / durationMs
  const latencies = (await Promise.all(puts)).sort((a, b) => a - b)
  const quantile = (share: number): number => latencies[Math.floor(share * latencies.length)] ?? 0
  return { floodRate, p50Ms: quantile(0.5), p99Ms: quantile(0.99), errors }
}

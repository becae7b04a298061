/**
 * What a soak test adds to a chaos run: a gateway with TLS and tokens, the feature workloads, a continuous backup, and
 * samples of the processes that are never restarted.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { SeededRandom } from '../../../../src/base/index.ts'
import type { Client } from '../../../../src/client/index.ts'
import { connect } from '../../../../src/embed/index.ts'
import { temporaryAuthority } from '../../cluster/certificate-files.ts'
import { ManagedProcess } from '../../cluster/managed-process.ts'
import { Deadline, delay, poll } from '../../cluster/poll.ts'
import { freePort } from '../../cluster/ports.ts'
import { cliCommand } from '../../cluster/programs.ts'
import { TEST_TOKENS, TOKEN } from '../../cluster/test-token.ts'
import type { ChaosCluster } from '../chaos-cluster.ts'
import { SURVIVOR } from './faults.ts'
import { assertBalanced, BANK, featureWorkloads, IDLE, repeat, reshaping, type Workload } from './workloads.ts'

const WAIT_MS = 120_000
const SAMPLE_MS = 2_000
/** Deduplication records accumulate for 11 minutes, which must fit in the first quarter of the run. */
const TREND_MS_MIN = 45 * 60_000
/** Far longer than any fault, so that it includes periods without one. */
const STALL_MS_MAX = 5 * 60_000
const GROWTH_MAX = 1.25

export function soakConfig(): Record<string, unknown> {
  const machine = fileURLToPath(new URL(`machine${path.extname(import.meta.url)}`, import.meta.url))
  // Without this limit, a store would catch up from the log after every fault.
  return { machines: [machine], raft: { compactEntries: 100 } }
}

/**
 * The liveness check of a soak test. An invariant holds trivially for a workload that never completes any work.
 *
 * A workload must progress before the cluster is healed and afterwards, and must not stall in between.
 */
export class Progress {
  #firstMs = Number.POSITIVE_INFINITY
  #lastMs: number
  #longestStallMs = 0

  constructor(startMs: number) {
    this.#lastMs = startMs
  }

  record(nowMs: number): void {
    this.#firstMs = Math.min(this.#firstMs, nowMs)
    this.#longestStallMs = Math.max(this.#longestStallMs, nowMs - this.#lastMs)
    this.#lastMs = nowMs
  }

  hasAdvancedSince(timeMs: number): boolean {
    return this.#lastMs > timeMs
  }

  /** Returns undefined if the workload has passed. */
  failure(healedMs: number): string | undefined {
    if (this.#firstMs > healedMs) return 'no progress before the cluster was healed'
    if (!this.hasAdvancedSince(healedMs)) return 'no progress after the cluster was healed'
    if (this.#longestStallMs > STALL_MS_MAX) return `no progress for ${Math.round(this.#longestStallMs / 1_000)} s`
    return undefined
  }
}

/** Growth below these amounts is noise. */
const TOLERANCE = { MiB: 32, descriptors: 16, ms: 20 }

interface Series {
  readonly name: string
  readonly unit: keyof typeof TOLERANCE
  readonly samples: number[]
}

/** Compares the medians of the second and the last quarter. The first quarter is the warm-up. */
export function trendOf({ name, unit, samples }: Series): { readonly text: string; readonly isLevel: boolean } {
  const medians = [0, 1, 2, 3].map((quarter) => {
    const part = samples.slice((quarter * samples.length) >> 2, ((quarter + 1) * samples.length) >> 2)
    return part.sort((a, b) => a - b)[part.length >> 1] ?? Number.NaN
  })
  return {
    text: `${name} by quarter: ${medians.map(Math.round).join(', ')} ${unit}`,
    isLevel: Number(medians[3]) <= Math.max(GROWTH_MAX * Number(medians[1]), Number(medians[1]) + TOLERANCE[unit]),
  }
}

/** Excludes mapped files, which the kernel can reclaim. */
function anonymousMib(pid: number | undefined): number {
  return Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024
}

function descriptors(pid: number | undefined): number {
  return readdirSync(`/proc/${pid}/fd`).length
}

function directoryMib(directory: string): number {
  // A table and its hard link count once.
  const sizes = new Map<number, number>()
  for (const file of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const stats = statSync(path.join(directory, file), { throwIfNoEntry: false })
    if (stats !== undefined) sizes.set(stats.ino, stats.size)
  }
  return [...sizes.values()].reduce((sum, size) => sum + size, 0) / 2 ** 20
}

export class Soak {
  readonly #chaos: ChaosCluster
  readonly #repository: string
  readonly #stop = new AbortController()
  readonly #cleanUps: (() => unknown)[] = []
  readonly #series: Series[] = []
  readonly #progress: { readonly name: string; readonly progress: Progress }[] = []
  #environment: NodeJS.ProcessEnv = {}
  #workloads: readonly Workload[] = []
  #running: Promise<unknown> | undefined

  constructor(chaos: ChaosCluster, folder: string) {
    this.#chaos = chaos
    this.#repository = path.join(folder, 'backup')
    this.#cleanUps.push(() => writeFileSync(path.join(folder, 'samples.json'), JSON.stringify(this.#series)))
  }

  async start(random: SeededRandom): Promise<void> {
    const { cluster, recorder } = this.#chaos
    const authority = await temporaryAuthority({ after: (cleanUp) => this.#cleanUps.push(cleanUp) })
    const listen = `127.0.0.1:${await freePort()}`
    const tls = await authority.sign('gateway', '127.0.0.1')
    const gateway = await cluster.startGateway('gateway', { gateway: { listen, tls, tokens: TEST_TOKENS } })
    this.#environment = {
      FLOTILLA_ENDPOINT: `https://${listen}`,
      FLOTILLA_TOKEN: TOKEN,
      NODE_EXTRA_CA_CERTS: authority.caFile,
    }
    const admin = await this.#connect(TOKEN)
    const created = await this.#cli('token', 'create', 'soak', '--role', 'write', '--prefix', 'soak/')
    const db = await this.#connect(JSON.parse(created).token)
    const command = cliCommand('backup', this.#repository, '--continuous', '--retain', '5m')
    const backup = new ManagedProcess('backup', command, this.#environment)
    this.#cleanUps.push(
      () => writeFileSync(`${this.#repository}.log`, backup.lines.join('\n')),
      () => backup.kill(),
    )
    this.#workloads = [
      ...featureWorkloads(db, random),
      reshaping(admin),
      ...[cluster.process(SURVIVOR), gateway.process, backup].flatMap(({ name, pid }) => [
        this.#sampler(`memory of ${name}`, 'MiB', () => anonymousMib(pid)),
        this.#sampler(`open files of ${name}`, 'descriptors', () => descriptors(pid)),
      ]),
      this.#sampler(`disk use of ${SURVIVOR}`, 'MiB', () => directoryMib(cluster.directory(SURVIVOR))),
      this.#sampler('put latency', 'ms', async () => {
        const sentMs = recorder.nowMs()
        await db.put('soak/probe', '')
        return recorder.nowMs() - sentMs
      }),
      this.#backupWorkload(db, backup),
    ]
    setMaxListeners(this.#workloads.length, this.#stop.signal)
    this.#running = this.#forEach((workload) => {
      const { name } = workload
      const progress = new Progress(recorder.nowMs())
      this.#progress.push({ name, progress })
      return repeat(workload, this.#stop.signal, (outcome) => {
        recorder.count(`soak ${name}`, outcome)
        if (outcome === 'ok') progress.record(recorder.nowMs())
      })
    })
  }

  /** The cluster must be healed. */
  async finish(): Promise<void> {
    const chaos = this.#chaos
    await this.#checkProgress()
    this.#stop.abort()
    await this.#running
    const isLongEnough = chaos.recorder.nowMs() >= TREND_MS_MIN
    for (const { text, isLevel } of this.#series.map(trendOf))
      if (isLongEnough && !isLevel) chaos.fail(`not levelling off: ${text}`)
      else chaos.timeline.note(text)
    if (!isLongEnough) chaos.timeline.note(`trends are checked only after ${TREND_MS_MIN / 60_000} minutes`)
    await this.#forEach(async (workload) => await workload.check?.())
  }

  async close(): Promise<void> {
    this.#stop.abort()
    for (const cleanUp of this.#cleanUps.reverse()) await cleanUp()
    if (this.#chaos.failures.length === 0) rmSync(this.#repository, { recursive: true, force: true })
  }

  #forEach(run: (workload: Workload) => Promise<unknown>): Promise<unknown> {
    return Promise.all(
      this.#workloads.map((workload) =>
        run(workload).catch((error) => this.#chaos.fail(`${workload.name}: ${error.code} ${error.stack}`)),
      ),
    )
  }

  /** All workloads must still be running, because some depend on the writes of others. */
  async #checkProgress(): Promise<void> {
    const healedMs = this.#chaos.recorder.nowMs()
    const deadline = new Deadline(WAIT_MS)
    const haveAllAdvanced = () => this.#progress.every(({ progress }) => progress.hasAdvancedSince(healedMs))
    while (!haveAllAdvanced() && !deadline.isOver()) await delay(100)
    for (const { name, progress } of this.#progress) {
      const failure = progress.failure(healedMs)
      if (failure !== undefined) this.#chaos.fail(`${name}: ${failure}`)
    }
  }

  /** Progress is a new restore point. */
  #backupWorkload(db: Client, backup: ManagedProcess): Workload {
    const folder = path.join(this.#repository, 'continuous', 'points')
    const seen = new Set<string>()
    const step = async (): Promise<unknown> => {
      assert(backup.isRunning, backup.output())
      const before = seen.size
      for (const name of existsSync(folder) ? readdirSync(folder) : []) if (name.endsWith('.json')) seen.add(name)
      return seen.size > before ? seen.size : IDLE
    }
    return { name: 'backup', pauseMs: SAMPLE_MS, step, check: () => this.#checkBackup(db, backup) }
  }

  /** A point after the last transfer must restore exactly the live accounts. */
  async #checkBackup(db: Client, backup: ManagedProcess): Promise<void> {
    const sinceMs = Date.now()
    await poll('two new restore points', WAIT_MS, async () => {
      await db.put('soak/probe', '')
      const { points } = JSON.parse(await this.#cli('backup-list', this.#repository))
      return points.filter(({ time }: { time: string }) => Date.parse(time) > sinceMs).length >= 2
    })
    await backup.kill()
    await this.#cli('backup-verify', this.#repository)
    const prefix = 'soak/restored/'
    await this.#cli('restore', this.#repository, '--prefix', BANK, '--into', prefix)
    assert.equal(await assertBalanced(db.scan({ prefix })), await db.count({ prefix: BANK }))
    for await (const { key, value } of db.text().scan({ prefix }))
      assert.equal(value, await db.text().get(BANK + key.slice(prefix.length)), key)
  }

  #sampler(name: string, unit: Series['unit'], measure: () => number | Promise<number>): Workload {
    const samples: number[] = []
    this.#series.push({ name, unit, samples })
    const step = async (): Promise<unknown> => {
      try {
        return samples.push(await measure())
      } catch (error) {
        // A directory can disappear while it is listed. Other checks report a process that has exited.
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
        return IDLE
      }
    }
    return { name: 'sample', pauseMs: SAMPLE_MS, step }
  }

  async #connect(token: string): Promise<Client> {
    const { FLOTILLA_ENDPOINT = '', NODE_EXTRA_CA_CERTS = '' } = this.#environment
    const tls = { ca: readFileSync(NODE_EXTRA_CA_CERTS, 'utf8') }
    return await poll('the gateway accepts the token', WAIT_MS, async () => {
      const db = await connect(FLOTILLA_ENDPOINT, { token, tls })
      this.#cleanUps.push(() => db.close())
      await db.get('soak/probe')
      return db
    })
  }

  async #cli(...words: readonly string[]): Promise<string> {
    const [program = '', ...rest] = cliCommand(...words)
    const env = { ...process.env, ...this.#environment }
    return (await promisify(execFile)(program, rest, { env, timeout: WAIT_MS })).stdout
  }
}

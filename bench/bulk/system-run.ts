/** Runs the chosen parts against one system, and reports each result as soon as it is measured. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import type { BulkCluster, MoveReason } from './cluster.ts'
import type { BulkOptions } from './options.ts'
import { diskMb, type Usage, usageOf } from './resources.ts'
import { BULK_SHAPE, Workload } from './workload.ts'

const GETS_MAX = 100_000
const VERIFIED_KEYS = 1_000
const WARM_UP_MS = 10_000
const BASELINE_MS = 10_000

export interface Result {
  readonly name: string
  /** The backup format, if the result depends on it. */
  readonly format?: string | undefined
  readonly value: number
  readonly unit: 's' | 'ms' | 'MB' | 'times'
  readonly details?: string
}

export class SystemRun {
  readonly #cluster: BulkCluster
  readonly #options: BulkOptions
  readonly #directory: string
  readonly #report: (result: Result) => void
  readonly #workload: Workload
  readonly #usages: Usage[] = []
  /** The duration of each measured operation, by name and format. */
  readonly #seconds = new Map<string, number>()

  constructor(cluster: BulkCluster, options: BulkOptions, directory: string, report: (result: Result) => void) {
    this.#cluster = cluster
    this.#options = options
    this.#directory = directory
    this.#report = report
    this.#workload = new Workload(cluster, options.keys, { ...BULK_SHAPE, values: options.values })
  }

  async run(): Promise<void> {
    const { parts } = this.#options
    await this.#cluster.start()
    await this.#timed('load in batches', () => this.#workload.load())
    await this.#cluster.settle()
    const value = Math.max(...this.#cluster.members.map(({ directory }) => diskMb(directory)))
    this.#report({ name: 'disk per member', value, unit: 'MB' })
    if (parts.some((part) => part.startsWith('restore')) && !parts.includes('backup')) await this.#backups()
    for (const part of parts) await this.#part(part)
    await this.#cluster.destroy()
    const peak = (field: keyof Usage): number => Math.max(...this.#usages.map((usage) => usage[field]))
    this.#report({ name: 'peak resident memory', value: peak('residentMb'), unit: 'MB' })
    this.#report({ name: 'peak anonymous memory', value: peak('anonymousMb'), unit: 'MB' })
  }

  async #part(part: BulkOptions['parts'][number]): Promise<void> {
    const cluster = this.#cluster
    const gets = Math.min(GETS_MAX, this.#options.keys)
    switch (part) {
      case 'load':
        return
      case 'gets':
        return this.#timed(`${gets} random gets`, () => this.#workload.gets(gets))
      case 'du':
        return this.#du()
      case 'restart':
        await this.#timed('restart after kill -9', () => cluster.restart())
        return cluster.settle()
      case 'backup':
        return this.#backups()
      case 'backup-p99':
        for (const format of cluster.formats) {
          const path = join(this.#directory, 'backup-under-load')
          await this.#underLoad('backup', () => cluster.backup(path, format), format)
          await rm(path, { recursive: true })
        }
        return
      case 'fill':
      case 'fill-p99':
        if (part === 'fill') await this.#timed('fill a new member', () => cluster.fill())
        else await this.#underLoad('fill', () => cluster.fill(), undefined, 'fill a new member')
        await cluster.shrink()
        await this.#workload.gets(VERIFIED_KEYS)
        return cluster.settle()
      case 'repair':
      case 'repair-p99':
        return this.#move('repair', part === 'repair-p99')
      case 'balance':
      case 'balance-p99':
        return this.#move('balance', part === 'balance-p99')
      case 'delete':
        await this.#timed('delete a prefix', () => this.#workload.deleteAll())
        return this.#workload.verifyEmpty()
      case 'restore':
        for (const format of cluster.formats) {
          await cluster.destroy()
          await cluster.restore(join(this.#directory, format), (work) => this.#timed('restore', work, format))
          await this.#workload.gets(VERIFIED_KEYS)
        }
        return
      case 'restore-to-dir':
        for (const format of cluster.formats) await this.#restoreAlone(format)
    }
  }

  async #restoreAlone(format: string): Promise<void> {
    const cluster = this.#cluster
    if (cluster.restoreAlone === undefined) return
    const secondsOf = async (name: string, isOffline: boolean): Promise<number> => {
      await cluster.destroy()
      await cluster.restoreAlone?.(join(this.#directory, format), isOffline, (work) => this.#timed(name, work, format))
      await this.#workload.gets(VERIFIED_KEYS)
      return present(this.#seconds.get(`${name} ${format}`), 'the time of a restore')
    }
    const online = await secondsOf('one-store restore', false)
    const offline = await secondsOf('restore to a directory', true)
    this.#report({ name: 'offline over online', format, value: offline / online, unit: 'times' })
  }

  async #move(reason: MoveReason, isLoaded: boolean): Promise<void> {
    const move = await this.#cluster.prepareMove?.(reason)
    if (move === undefined) return
    if (isLoaded) await this.#underLoad(reason, move.run)
    else await this.#timed(reason, move.run)
    await move.finish()
    await this.#workload.gets(VERIFIED_KEYS)
    await this.#cluster.settle()
  }

  async #du(): Promise<void> {
    const startedMs = performance.now()
    const keys = await this.#cluster.du?.()
    if (keys === undefined) return
    const value = (performance.now() - startedMs) / 1000
    this.#report({ name: 'flotilla du', value, unit: 's', details: `reports ${keys} of ${this.#options.keys} keys` })
  }

  async #backups(): Promise<void> {
    for (const format of this.#cluster.formats) {
      const path = join(this.#directory, format)
      await this.#timed('backup', () => this.#cluster.backup(path, format), format)
      this.#report({ name: 'backup size', format, value: diskMb(path), unit: 'MB' })
    }
  }

  async #timed(name: string, work: () => Promise<unknown>, format?: string, idleName?: string): Promise<void> {
    const failuresBefore = this.#workload.failures
    const usage = await usageOf(this.#cluster.members, work)
    this.#usages.push(usage)
    const memory = `${usage.residentMb.toFixed(0)} MB resident, ${usage.anonymousMb.toFixed(0)} MB anonymous`
    const failures = this.#workload.failures - failuresBefore
    this.#seconds.set(`${name} ${format}`, usage.seconds)
    const idleSeconds = idleName === undefined ? undefined : this.#seconds.get(`${idleName} ${format}`)
    const slowdown =
      idleSeconds === undefined ? '' : `${(usage.seconds / idleSeconds).toFixed(2)} times its idle time; `
    const details = `${slowdown}members: ${usage.cpuSeconds.toFixed(1)} s CPU, peak ${memory}; ${failures} failed requests`
    this.#report({ name, format, value: usage.seconds, unit: 's', details })
  }

  async #underLoad(name: string, work: () => Promise<unknown>, format?: string, idleName = name): Promise<void> {
    const { rate } = this.#options
    await this.#workload.p99During(rate, sleep(WARM_UP_MS))
    const before = await this.#workload.p99During(rate, sleep(BASELINE_MS))
    const value = await this.#workload.p99During(rate, this.#timed(`${name} under load`, work, format, idleName))
    await this.#workload.revertUpdates()
    const details = `${(value / before).toFixed(2)} times the ${before.toFixed(1)} ms before it, at ${rate} requests/s`
    this.#report({ name: `p99 during ${name}`, format, value, unit: 'ms', details })
  }
}

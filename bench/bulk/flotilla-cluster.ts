import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import { waitUntilReady } from '../../src/subprocess/index.ts'
import { OperatingError } from '../operating-error.ts'
import type { Child, ChildProcesses } from '../systems/child-processes.ts'
import { FlotillaSystem, type RunningFlotilla } from '../systems/index.ts'
import {
  type BulkCluster,
  type Entry,
  Http,
  type Member,
  type MoveReason,
  type PreparedMove,
  removeMember,
  runTool,
  STEP_MS_MAX,
} from './cluster.ts'
import type { BulkOptions } from './options.ts'

/** Longer than the scheduler's pause between two splits of a shard. */
const QUIET_MS = 12_000
/** Listing the shards queries every leader, which must not add much load. */
const POLL_MS = 250
const PAUSE_SECONDS = String(STEP_MS_MAX / 1000)
/** Short, because the run waits for it, but long enough for a busy store not to be taken for dead. */
const DOWN_AFTER = '15s'

type ClusterShape = Pick<BulkOptions, 'engine' | 'formats'> & { readonly stores?: number }

export class FlotillaCluster implements BulkCluster {
  readonly members: Member[] = []
  readonly formats: readonly string[]
  readonly #system: FlotillaSystem
  readonly #oneStore: FlotillaSystem
  readonly #engine: string
  readonly #directory: string
  readonly #http = new Http()
  #running: RunningFlotilla | undefined
  #lastId = 0

  constructor(children: ChildProcesses, directory: string, { engine, formats, stores = 3 }: ClusterShape) {
    this.#system = new FlotillaSystem(children, { engine, stores, readyMs: STEP_MS_MAX })
    this.#oneStore = new FlotillaSystem(children, { engine, stores: 1, readyMs: STEP_MS_MAX })
    this.#engine = engine
    const missing = this.#system.missing()
    if (missing !== undefined) throw new OperatingError(missing)
    this.#directory = directory
    this.formats = formats
  }

  get brokers(): readonly Child[] {
    return this.#running?.brokers ?? []
  }

  async start(system = this.#system): Promise<void> {
    this.#running = await system.start(this.#directory)
    for (const id of this.#running.storeIds) this.#addMember(id)
    this.#lastId = this.members.length
  }

  async destroy(): Promise<void> {
    for (const member of this.members.splice(0)) await removeMember(member)
    for (const broker of this.brokers) await broker.kill()
  }

  async putAll(port: number, entries: readonly Entry[]): Promise<void> {
    const ops = entries.map(([key, value, ttl]) => ({ op: 'put', key, value, ttl }))
    const { results } = await this.#http.json<{ results: { ok: boolean }[] }>(port, 'POST', '/batch', { ops })
    const failed = results.find(({ ok }) => !ok)
    if (failed !== undefined) throw new OperatingError(`a put failed: ${JSON.stringify(failed)}`)
  }

  put(port: number, [key, value, ttl]: Entry): Promise<string> {
    return this.#http.send(port, 'PUT', ttl === undefined ? `/kv/${key}` : `/kv/${key}?ttl=${ttl}`, value)
  }

  get(port: number, key: string): Promise<string> {
    return this.#http.send(port, 'GET', `/kv/${key}`)
  }

  async du(): Promise<number> {
    return JSON.parse(await this.#cli(['du'])).total.keys
  }

  async isEmpty(prefix: string): Promise<boolean> {
    return (await this.#call<{ items: unknown[] }>('GET', `/kv?prefix=${prefix}&limit=1`)).items.length === 0
  }

  deletePrefix(prefix: string): Promise<unknown> {
    return this.#call('DELETE', `/kv?prefix=${prefix}`)
  }

  async settle(): Promise<void> {
    let last: string | undefined
    let changedMs = 0
    await this.#until(async () => {
      await sleep(POLL_MS)
      const operators = await this.#call('GET', '/admin/operators').then(JSON.stringify, () => undefined)
      if (operators === undefined || operators !== last || operators.includes('"running"'))
        changedMs = performance.now()
      last = operators
      return performance.now() - changedMs > QUIET_MS
    })
  }

  async restart(): Promise<void> {
    const member = present(this.members.at(-1), 'a member')
    await member.child.kill()
    member.child = this.#launcher.start(member.id)
    await this.#ready()
  }

  async fill(): Promise<void> {
    const leaving = present(this.members.at(-1), 'a member')
    await this.#join()
    await this.#decommission(leaving)
  }

  async prepareMove(reason: MoveReason): Promise<PreparedMove> {
    const leaving = present(this.members.at(-1), 'a member')
    for (const name of ['balance-replicas', 'repair']) await this.#cli(['scheduler', 'pause', name, PAUSE_SECONDS])
    await this.#join()
    if (reason === 'repair') await this.#lose(leaving)
    else await this.#cli(['store', 'label', leaving.id, 'weight=0'])
    const resume = (name: string): Promise<unknown> => this.#call('POST', `/admin/schedulers/${name}/resume`)
    return {
      run: async () => {
        await resume(reason === 'repair' ? 'repair' : 'balance-replicas')
        await this.#until(async () => !(await sleep(POLL_MS).then(() => this.#holdsData(leaving).catch(() => true))))
      },
      finish: async () => {
        for (const name of ['repair', 'balance-replicas']) await resume(name)
        await this.#decommission(leaving)
        if (reason === 'repair') await this.#cli(['config', 'set', 'placement.downAfter', 'null'])
        else await this.shrink()
      },
    }
  }

  async shrink(): Promise<void> {
    for (const member of this.members.splice(-2, 1)) await removeMember(member)
  }

  backup(path: string, format: string): Promise<string> {
    return this.#cli(['backup', path, '--format', format])
  }

  async restore(path: string, timed: (work: () => Promise<unknown>) => Promise<void>): Promise<void> {
    await this.start()
    await timed(() => this.#cli(['restore', path]))
  }

  async restoreAlone(
    path: string,
    isOffline: boolean,
    timed: (work: () => Promise<unknown>) => Promise<void>,
  ): Promise<void> {
    if (isOffline) {
      const target = ['--to-dir', join(this.#directory, 's1'), '--engine', this.#engine]
      await timed(() => runTool(process.execPath, [this.#system.tool, 'restore', path, ...target]))
    }
    await this.start(this.#oneStore)
    if (!isOffline) await timed(() => this.#cli(['restore', path]))
  }

  get #launcher(): RunningFlotilla['launcher'] {
    return present(this.#running, 'a running cluster').launcher
  }

  async #join(): Promise<void> {
    const id = `s${++this.#lastId}`
    await this.#launcher.reserve(id)
    this.#launcher.start(id)
    this.#addMember(id)
    await this.#ready()
  }

  /** Kills the member, and waits until it is due to be replaced. */
  async #lose(member: Member): Promise<void> {
    await this.#cli(['config', 'set', 'placement.downAfter', DOWN_AFTER])
    this.members.splice(this.members.indexOf(member), 1)
    await removeMember(member)
    await this.#until(async () => {
      const store = await this.#call<{ state: string }>('GET', `/admin/stores/${member.id}`).catch(() => undefined)
      return store?.state === 'down'
    })
  }

  #decommission({ id }: Member): Promise<string> {
    return this.#cli(['store', 'decommission', id, '--yes', '--wait', `${STEP_MS_MAX}ms`])
  }

  async #holdsData({ id }: Member): Promise<boolean> {
    type Page = { shards: { kind: string; replicas: { store: string }[] }[]; next: string | null }
    for (let query = '?limit=1000'; ;) {
      const { shards, next } = await this.#call<Page>('GET', `/admin/shards${query}`)
      if (shards.some(({ kind, replicas }) => kind === 'data' && replicas.some(({ store }) => store === id)))
        return true
      if (next === null) return false
      query = `?limit=1000&cursor=${encodeURIComponent(next)}`
    }
  }

  #addMember(id: string): void {
    const launcher = this.#launcher
    const { port } = launcher.endpoint(id)
    this.members.push({ id, directory: launcher.directory(id), port, child: launcher.process(id) })
  }

  #ready(): Promise<void> {
    const ids = this.members.map(({ id }) => id)
    return this.#launcher.waitReady(ids, STEP_MS_MAX)
  }

  #until(probe: () => Promise<boolean>): Promise<void> {
    return waitUntilReady(
      this.members.map(({ child }) => child),
      probe,
      STEP_MS_MAX,
    )
  }

  #call<Document>(method: string, path: string): Promise<Document> {
    return this.#http.json(present(this.members[0], 'a member').port, method, path)
  }

  #cli(args: readonly string[]): Promise<string> {
    const endpoints = this.members.map(({ port }) => `http://127.0.0.1:${port}`).join(',')
    return runTool(process.execPath, [this.#system.tool, '-e', endpoints, ...args])
  }
}

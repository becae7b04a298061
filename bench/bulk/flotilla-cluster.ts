/** Three Flotilla stores with default settings and a nats-server, operated through HTTP and the CLI. */
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { present } from '../../src/base/index.ts'
import { OperatingError } from '../operating-error.ts'
import type { Child, ChildProcesses } from '../systems/child-processes.ts'
import { packageRoot } from '../systems/index.ts'
import { fetchText, findProgram, freePorts, isListening, waitUntilReady } from '../systems/readiness.ts'
import { type BulkCluster, type Entry, Http, type Member, removeMember, runTool, STEP_MS_MAX } from './cluster.ts'
import type { BulkOptions } from './options.ts'

const STORES = ['s1', 's2', 's3']
/** Longer than the scheduler's pause between two splits of a shard. */
const QUIET_MS = 12_000

export class FlotillaCluster implements BulkCluster {
  readonly members: Member[] = []
  readonly formats: readonly string[]
  readonly #children: ChildProcesses
  readonly #directory: string
  readonly #engine: string
  readonly #http = new Http()
  readonly #tool = process.env.FLOTILLA_BIN || join(packageRoot(), 'dist', 'tools', 'flotilla.js')
  readonly #natsServer = findProgram('nats-server', 'NATS_SERVER_BIN') ?? ''
  #broker: Child | undefined
  #brokerPort = 0
  #lastId = 0

  constructor(children: ChildProcesses, directory: string, { engine, formats }: BulkOptions) {
    if (!existsSync(this.#tool)) throw new OperatingError('Flotilla is not built: npm run build (or set FLOTILLA_BIN)')
    if (this.#natsServer === '') throw new OperatingError('nats-server is not installed (or set NATS_SERVER_BIN)')
    this.#children = children
    this.#directory = directory
    this.#engine = engine
    this.formats = formats
  }

  async start(): Promise<void> {
    const [brokerPort = 0, ...ports] = await freePorts(1 + STORES.length)
    const args = ['-a', '127.0.0.1', '-p', String(brokerPort)]
    this.#broker = await this.#children.start('nats-server', this.#natsServer, args, this.#directory)
    this.#brokerPort = brokerPort
    this.#lastId = 0
    await waitUntilReady([this.#broker], () => isListening(brokerPort))
    for (const port of ports) await this.#add(port)
    await this.#ready()
  }

  async destroy(): Promise<void> {
    for (const member of this.members.splice(0)) await removeMember(member)
    await this.#broker?.kill()
  }

  async putAll(port: number, entries: readonly Entry[]): Promise<void> {
    const ops = entries.map(([key, value]) => ({ op: 'put', key, value }))
    const { results } = await this.#http.json<{ results: { ok: boolean }[] }>(port, 'POST', '/batch', { ops })
    const failed = results.find(({ ok }) => !ok)
    if (failed !== undefined) throw new OperatingError(`a put failed: ${JSON.stringify(failed)}`)
  }

  put(port: number, [key, value]: Entry): Promise<string> {
    return this.#http.send(port, 'PUT', `/kv/${key}`, value)
  }

  get(port: number, key: string): Promise<string> {
    return this.#http.send(port, 'GET', `/kv/${key}`)
  }

  async isEmpty(prefix: string): Promise<boolean> {
    return (await this.#call<{ items: unknown[] }>('GET', `/kv?prefix=${prefix}&limit=1`)).items.length === 0
  }

  deletePrefix(prefix: string): Promise<unknown> {
    return this.#call('DELETE', `/kv?prefix=${prefix}`)
  }

  async settle(): Promise<void> {
    let last = ''
    let changedMs = 0
    await this.#until(async () => {
      const operators = JSON.stringify(await this.#call('GET', '/admin/operators').catch(String))
      if (operators !== last || operators.includes('"running"')) changedMs = performance.now()
      last = operators
      return performance.now() - changedMs > QUIET_MS
    })
  }

  async restart(): Promise<void> {
    const member = present(this.members.at(-1), 'a member')
    await member.child.kill()
    member.child = await this.#spawn(member.id)
    await this.#ready()
  }

  async fill(): Promise<void> {
    const leaving = present(this.members.at(-1), 'a member')
    await this.#add(present((await freePorts(1))[0], 'a port'))
    await this.#ready()
    await this.#cli(['store', 'decommission', leaving.id, '--yes', '--wait', `${STEP_MS_MAX}ms`])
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

  async #add(port: number): Promise<void> {
    const id = `s${++this.#lastId}`
    const directory = join(this.#directory, id)
    const settings = {
      cluster: { id: 'bench', bootstrap: { stores: STORES, replicas: STORES.length } },
      store: { id, dir: directory },
      storage: { engine: this.#engine },
      transport: { servers: [`nats://127.0.0.1:${this.#brokerPort}`], embedded: false },
      gateway: { listen: `127.0.0.1:${port}` },
    }
    await writeFile(`${directory}.yaml`, JSON.stringify(settings))
    this.members.push({ id, directory, port, child: await this.#spawn(id) })
  }

  #spawn(id: string): Promise<Child> {
    return this.#children.start(id, process.execPath, [this.#tool, 'start', '-c', `${id}.yaml`], this.#directory)
  }

  async #ready(): Promise<void> {
    for (const { port } of this.members)
      await this.#until(async () => (await fetchText(`http://127.0.0.1:${port}/readyz`))?.status === 200)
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
    return runTool(process.execPath, [this.#tool, '-e', endpoints, ...args])
  }
}

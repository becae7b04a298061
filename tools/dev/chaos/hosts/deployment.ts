/** The documented production layout: three hosts with a store and a nats-server each, and a storeless gateway. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ShardDocument, StatusDocument } from '../../../../src/gateway/documents/index.ts'
import { ManagedProcess } from '../../cluster/managed-process.ts'
import { findNatsServer } from '../../cluster/nats-server.ts'
import { poll } from '../../cluster/poll.ts'
import { gatewayCommand, storeCommand } from '../../cluster/programs.ts'
import { brokerPort, HOSTS, Links, linkPort } from './links.ts'

export const WAIT_MS = 60_000
const STORES = ['a', 'b', 'c']

export class Deployment {
  readonly links = new Links()
  readonly ids = STORES
  /** By name: `a`, `b`, `c`, `nats-a` and so on, and `gateway`, which runs on the first host. */
  readonly processes = new Map<string, ManagedProcess>()
  readonly #folder: string

  constructor(folder: string) {
    this.#folder = folder
  }

  address(id: string): string {
    return `127.0.0.1:${8081 + STORES.indexOf(id)}`
  }

  url(id: string): string {
    return `http://${this.address(id)}`
  }

  /** The brokers as a process on this host reaches them. */
  servers(from: number): string[] {
    return HOSTS.map((to) => `nats://127.0.0.1:${linkPort({ kind: 'client', from, to })}`)
  }

  async start(): Promise<void> {
    for (const host of HOSTS) this.#startBroker(host)
    for (const id of STORES) this.startStore(id)
    await this.untilHealthy()
    this.#run('gateway', gatewayCommand, JSON.stringify(this.#common('gateway', 0)))
    await poll('the gateway is ready', WAIT_MS, () => this.request('gateway', '/readyz'))
  }

  startStore(id: string): void {
    const cluster = { id: 'chaos', bootstrap: { stores: STORES, shards: 3 } }
    const store = { id, dir: path.join(this.#folder, id) }
    this.#run(id, storeCommand, JSON.stringify({ ...this.#common(id, STORES.indexOf(id)), cluster, store }))
  }

  async untilHealthy(): Promise<void> {
    for (const id of STORES)
      await poll(`${id} reports a healthy cluster`, WAIT_MS, async () => (await this.status(id)).ok)
  }

  /** Sends a POST if there is a body. Rejects unless the response is a success. */
  async request<Document>(id: string, route: string, body?: object): Promise<Document> {
    const response = await fetch(this.url(id) + route, body && { method: 'POST', body: JSON.stringify(body) })
    if (!response.ok) throw new Error(`${route} at ${id}: ${await response.text()}`)
    return (await response.json()) as Document
  }

  status(id: string): Promise<StatusDocument> {
    return this.request(id, '/admin/status')
  }

  async shards(): Promise<readonly ShardDocument[]> {
    return (await this.request<{ shards: ShardDocument[] }>('a', '/admin/shards')).shards
  }

  async stop(): Promise<void> {
    for (const [name, child] of this.processes) {
      await child.kill()
      writeFileSync(path.join(this.#folder, `${name}.log`), child.lines.join('\n'))
    }
  }

  #common(id: string, host: number): object {
    return {
      cluster: { id: 'chaos' },
      transport: { servers: this.servers(host), embedded: false },
      gateway: { listen: this.address(id) },
    }
  }

  #startBroker(host: number): void {
    const routes = HOSTS.filter((to) => to !== host).map(
      (to) => `nats://127.0.0.1:${linkPort({ kind: 'route', from: host, to })}`,
    )
    // The advertised address is a closed port, so that gossip cannot create a route that bypasses the links.
    const cluster = {
      name: 'chaos',
      listen: `127.0.0.1:${brokerPort('route', host)}`,
      routes,
      no_advertise: true,
      advertise: '127.0.0.1:1',
    }
    const config = { listen: `127.0.0.1:${brokerPort('client', host)}`, ping_interval: '5s', ping_max: 2, cluster }
    this.#run(
      `nats-${STORES[host]}`,
      (file) => [findNatsServer() ?? 'nats-server', '-c', file],
      JSON.stringify(config, undefined, 1),
    )
  }

  #run(name: string, command: (file: string) => string[], config: string): void {
    const file = path.join(this.#folder, `${name}.json`)
    writeFileSync(file, config)
    this.processes.set(name, new ManagedProcess(name, command(file)))
  }
}

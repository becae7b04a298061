/**
 * Three etcd members, operated through the JSON gateway, etcdctl and etcdutl. Only the limits that the data set and its
 * batches would exceed are raised.
 */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import { fetchText, waitUntilReady } from '../../src/subprocess/index.ts'
import { OperatingError } from '../operating-error.ts'
import type { ChildProcesses } from '../systems/child-processes.ts'
import { findProgram, freePorts } from '../systems/host.ts'
import { type BulkCluster, type Entry, Http, type Member, removeMember, runTool, STEP_MS_MAX } from './cluster.ts'

const FLAGS = ['--quota-backend-bytes', String(2 ** 36), '--max-txn-ops', '1000', '--log-level', 'error']
/** etcd rejects a membership change until all members have been connected for five seconds. */
const STABLE_MS = 6_000

type Peer = Omit<Member, 'child'> & { readonly peerUrl: string }

export class EtcdCluster implements BulkCluster {
  readonly members: (Member & Peer)[] = []
  readonly formats = ['snapshot']
  readonly #children: ChildProcesses
  readonly #directory: string
  readonly #http = new Http()
  readonly #etcd = requireProgram('etcd', undefined)
  readonly #etcdctl = requireProgram('etcdctl', this.#etcd)
  readonly #etcdutl = requireProgram('etcdutl', this.#etcd)
  #lastId = 0
  #addedId = ''

  constructor(children: ChildProcesses, directory: string) {
    this.#children = children
    this.#directory = directory
  }

  async start(): Promise<void> {
    await this.#launch(await this.#newPeers(3), 'new')
  }

  async destroy(): Promise<void> {
    for (const member of this.members.splice(0)) await removeMember(member)
  }

  putAll(port: number, entries: readonly Entry[]): Promise<unknown> {
    return this.#http.json(port, 'POST', '/v3/kv/txn', {
      success: entries.map((entry) => ({ requestPut: putOf(entry) })),
    })
  }

  put(port: number, entry: Entry): Promise<string> {
    return this.#http.send(port, 'POST', '/v3/kv/put', putOf(entry))
  }

  async get(port: number, key: string): Promise<string | undefined> {
    const { kvs } = await this.#http.json<{ kvs?: { value: string }[] }>(port, 'POST', '/v3/kv/range', {
      key: base64(key),
    })
    return kvs?.[0] && Buffer.from(kvs[0].value, 'base64').toString()
  }

  async isEmpty(prefix: string): Promise<boolean> {
    return (await this.#call<{ kvs?: unknown }>('kv/range', { ...rangeOf(prefix), limit: 1 })).kvs === undefined
  }

  deletePrefix(prefix: string): Promise<unknown> {
    return this.#call('kv/deleterange', rangeOf(prefix))
  }

  settle(): Promise<void> {
    return sleep(STABLE_MS)
  }

  async restart(): Promise<void> {
    const member = present(this.members.pop(), 'a member')
    await member.child.kill()
    await this.#launch([member], 'existing')
  }

  async fill(): Promise<void> {
    const peers = await this.#newPeers(1)
    const peerURLs = peers.map(({ peerUrl }) => peerUrl)
    this.#addedId = (await this.#call<{ member: { ID: string } }>('cluster/member/add', { peerURLs })).member.ID
    await this.#launch(peers, 'existing')
  }

  async shrink(): Promise<void> {
    await this.#call('cluster/member/remove', { ID: this.#addedId })
    await removeMember(present(this.members.pop(), 'a member'))
  }

  backup(path: string): Promise<string> {
    return runTool(this.#etcdctl, ['--endpoints', `127.0.0.1:${this.members[0]?.port}`, 'snapshot', 'save', path])
  }

  async restore(path: string, timed: (work: () => Promise<unknown>) => Promise<void>): Promise<void> {
    const peers = await this.#newPeers(3)
    const restore = (peer: Peer) => runTool(this.#etcdutl, ['snapshot', 'restore', path, ...identityOf(peer, peers)])
    await timed(() => Promise.all(peers.map(restore)))
    await this.#launch(peers, 'new')
  }

  async #newPeers(count: number): Promise<Peer[]> {
    const ports = await freePorts(2 * count)
    return ports.slice(count).map((port, index) => {
      const id = `e${++this.#lastId}`
      return { id, port, directory: join(this.#directory, id), peerUrl: `http://127.0.0.1:${ports[index]}` }
    })
  }

  /** The health check is a linearizable read, so a healthy member has applied all data. */
  async #launch(peers: readonly Peer[], state: 'new' | 'existing'): Promise<void> {
    const all = [...this.members, ...peers]
    for (const peer of peers) {
      const url = `http://127.0.0.1:${peer.port}`
      const args = [...identityOf(peer, all), ...FLAGS, '--initial-cluster-state', state]
      args.push('--listen-client-urls', url, '--advertise-client-urls', url, '--listen-peer-urls', peer.peerUrl)
      this.members.push({ ...peer, child: this.#children.start(peer.id, this.#etcd, args, this.#directory) })
    }
    const children = this.members.map(({ child }) => child)
    for (const { port } of peers) {
      const isHealthy = async () => (await fetchText(`http://127.0.0.1:${port}/health`))?.status === 200
      await waitUntilReady(children, isHealthy, STEP_MS_MAX)
    }
  }

  #call<Document>(path: string, body: object): Promise<Document> {
    return this.#http.json(present(this.members[0], 'a member').port, 'POST', `/v3/${path}`, body)
  }
}

function requireProgram(name: string, sibling: string | undefined): string {
  const variable = `${name.toUpperCase()}_BIN`
  const found = findProgram(name, variable) ?? (sibling && join(dirname(sibling), name))
  if (found !== undefined && existsSync(found)) return found
  throw new OperatingError(`${name} is not installed: install it, set ${variable}, or pass --systems flotilla`)
}

function identityOf({ id, directory, peerUrl }: Peer, all: readonly Peer[]): string[] {
  const cluster = all.map((peer) => `${peer.id}=${peer.peerUrl}`).join(',')
  return ['--name', id, '--data-dir', directory, '--initial-advertise-peer-urls', peerUrl, '--initial-cluster', cluster]
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64')
}

function putOf([key, value]: Entry): object {
  return { key: base64(key), value: base64(value) }
}

/** All keys of the data set are printable ASCII. */
function rangeOf(prefix: string): object {
  return { key: base64(prefix), range_end: base64(`${prefix}\x7f`) }
}

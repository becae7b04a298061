/** A three-member etcd on loopback with its defaults, except for a larger storage quota. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { assert, present } from '../../src/base/index.ts'
import { fetchText, waitUntilReady } from '../../src/subprocess/index.ts'
import { EtcdGrpcTarget, EtcdGrpcTransactionTarget } from '../grpc/index.ts'
import {
  EtcdLeader,
  etcdDialect,
  etcdTransactions,
  type HttpEndpoint,
  HttpTarget,
  HttpTransactionTarget,
} from '../http/index.ts'
import { packageVersion } from '../optional-packages.ts'
import { Etcd3Target, etcdBatchWriter } from '../targets/index.ts'
import { type Child, type ChildProcesses, pausing } from './child-processes.ts'
import { findProgram, freePorts } from './host.ts'
import type { Access, RunningSystem, System } from './system.ts'

const MEMBERS = ['e1', 'e2', 'e3']
/** A large data set and its uncompacted history would exceed the default of 2 GiB. */
const QUOTA_BYTES = 8 * 2 ** 30

export class EtcdSystem implements System {
  readonly name: 'etcd' | 'etcd-json'
  readonly accesses: readonly Access[]
  readonly #clientVersion: string | undefined
  readonly #children: ChildProcesses
  readonly #program = findProgram('etcd', 'ETCD_BIN')

  /** `etcd` is reached over gRPC, and `etcd-json` through the JSON gateway. */
  constructor(children: ChildProcesses, name: EtcdSystem['name'] = 'etcd') {
    this.name = name
    this.#clientVersion = name === 'etcd' ? packageVersion('etcd3') : undefined
    this.accesses = this.#clientVersion === undefined ? ['http', 'http-leaders'] : ['http', 'http-leaders', 'client']
    this.#children = children
  }

  missing(): string | undefined {
    return this.#program === undefined
      ? 'etcd is not installed: apt-get install etcd-server (or set ETCD_BIN)'
      : undefined
  }

  async version(): Promise<string> {
    assert(this.#program !== undefined, 'etcd is missing')
    const { stdout } = await promisify(execFile)(this.#program, ['--version'])
    const api = this.name === 'etcd' ? 'gRPC' : 'its JSON gateway'
    const client = this.#clientVersion === undefined ? '' : ` (client workloads: etcd3 ${this.#clientVersion})`
    return `etcd ${/etcd Version: (\S+)/.exec(stdout)?.[1] ?? 'of unknown version'} over ${api}${client}`
  }

  async start(directory: string): Promise<RunningSystem & { readonly endpoints: readonly HttpEndpoint[] }> {
    assert(this.#program !== undefined, 'etcd is missing')
    const ports = await freePorts(MEMBERS.length * 2)
    const clientPorts = ports.slice(0, MEMBERS.length)
    const peerUrls = ports.slice(MEMBERS.length).map((port) => `http://127.0.0.1:${port}`)
    const cluster = MEMBERS.map((member, i) => `${member}=${peerUrls[i]}`).join(',')
    const children: Child[] = []
    for (const [i, member] of MEMBERS.entries()) {
      const clientUrl = `http://127.0.0.1:${clientPorts[i]}`
      const args = [
        '--name',
        member,
        '--data-dir',
        join(directory, member),
        '--quota-backend-bytes',
        String(QUOTA_BYTES),
      ]
      args.push('--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl)
      args.push('--listen-peer-urls', `${peerUrls[i]}`, '--initial-advertise-peer-urls', `${peerUrls[i]}`)
      args.push('--initial-cluster', cluster, '--initial-cluster-state', 'new', '--log-level', 'error')
      children.push(this.#children.start(`etcd ${member}`, this.#program, args, directory))
    }
    await waitUntilReady(children, async () => {
      const responses = await Promise.all(clientPorts.map((port) => fetchText(`http://127.0.0.1:${port}/health`)))
      return responses.every((response) => response?.status === 200 && response.body.includes('"true"'))
    })
    const endpoints = clientPorts.map((port) => ({ host: '127.0.0.1', port }))
    const isGrpc = this.name === 'etcd'
    return {
      endpoints,
      ...pausing(children),
      pids: children.map((child) => child.pid),
      metricsUrls: [],
      target: (access) => {
        if (!this.accesses.includes(access)) return undefined
        if (access === 'client') return new Etcd3Target(clientPorts.map((port) => `http://127.0.0.1:${port}`))
        const leader = access === 'http' ? undefined : new EtcdLeader(endpoints)
        return isGrpc ? new EtcdGrpcTarget(endpoints, leader) : new HttpTarget(etcdDialect(), endpoints, leader)
      },
      transactionTarget: () =>
        isGrpc ? new EtcdGrpcTransactionTarget(endpoints) : new HttpTransactionTarget(etcdTransactions, endpoints),
      batchWriter: async () => etcdBatchWriter(present(endpoints[0], 'a member')),
      stop: async () => {
        await Promise.all(children.map((child) => child.stop()))
      },
    }
  }
}

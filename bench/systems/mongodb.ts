/** A MongoDB replica set of three members on loopback. The optional npm package `mongodb` initiates it. */
import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { present } from '../../src/base/index.ts'
import { waitUntilReady } from '../../src/subprocess/index.ts'
import { loadPackage } from '../optional-packages.ts'
import type { ChildProcesses } from './child-processes.ts'
import { findProgram, freePorts, isListening } from './host.ts'

const HOST = '127.0.0.1'
const REPLICA_SET = 'bench'
const MEMBERS = 3
/** By default, each member would take half of the machine's memory. */
const CACHE_GB = 1
const READY_MS = 120_000

export interface RunningMongodb {
  /** Names all members. A write is acknowledged once a majority has it in the journal. */
  readonly url: string
  stop(): Promise<void>
}

/** The part of the package's interface that starting the servers needs. */
interface AdminClient {
  db(name: 'admin'): { command(command: object): Promise<{ members?: { stateStr: string }[] }> }
  close(): Promise<void>
}

export class MongodbSystem {
  readonly #children: ChildProcesses
  readonly #server = findProgram('mongod', 'MONGOD_BIN')

  constructor(children: ChildProcesses) {
    this.#children = children
  }

  missing(): string | undefined {
    return this.#server === undefined
      ? 'MongoDB is not installed: micromamba install -c conda-forge mongodb (or set MONGOD_BIN)'
      : undefined
  }

  async version(): Promise<string> {
    const { stdout } = await promisify(execFile)(present(this.#server, 'MongoDB'), ['--version'])
    return `MongoDB ${/\d\S*/.exec(stdout)?.[0] ?? 'of unknown version'}`
  }

  async start(parent: string): Promise<RunningMongodb> {
    const ports = await freePorts(MEMBERS)
    const servers = ports.map((port, i) => {
      const directory = join(parent, `mongodb${i + 1}`)
      mkdirSync(directory, { mode: 0o700 })
      const args = ['--replSet', REPLICA_SET, '--bind_ip', HOST, '--port', String(port), '--dbpath', directory]
      args.push('--nounixsocket', '--noscripting', '--wiredTigerCacheSizeGB', String(CACHE_GB))
      return this.#children.start(`mongod ${i + 1}`, present(this.#server, 'MongoDB'), args, directory)
    })
    for (const port of ports) await waitUntilReady(servers, () => isListening(port), READY_MS)
    const hosts = ports.map((port) => `${HOST}:${port}`)
    const client: AdminClient = new (loadPackage('mongodb').MongoClient)(`mongodb://${hosts[0]}/?directConnection=true`)
    try {
      const admin = client.db('admin')
      await admin.command({ replSetInitiate: { _id: REPLICA_SET, members: hosts.map((host, _id) => ({ _id, host })) } })
      const isFormed = async (): Promise<true | string> => {
        const { members = [] } = await admin.command({ replSetGetStatus: 1 })
        const states = members.map(({ stateStr }) => stateStr).sort()
        return states.join() === 'PRIMARY,SECONDARY,SECONDARY' || `the members are ${states.join(', ')}`
      }
      await waitUntilReady(servers, isFormed, READY_MS)
    } finally {
      await client.close()
    }
    return {
      url: `mongodb://${hosts.join(',')}/?replicaSet=${REPLICA_SET}&w=majority&journal=true`,
      async stop() {
        // A graceful shutdown would linger for 15 seconds, and the data is discarded.
        await Promise.all(servers.map((server) => server.kill()))
      },
    }
  }
}

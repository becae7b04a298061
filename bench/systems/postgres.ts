/** A PostgreSQL primary and two standbys on loopback, with their defaults. A commit waits for either standby's fsync. */
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { present } from '../../src/base/index.ts'
import { waitUntilReady } from '../../src/subprocess/index.ts'
import type { Child, ChildProcesses } from './child-processes.ts'
import { findProgram, freePorts } from './host.ts'

const HOST = '127.0.0.1'
const ROLE = 'bench'
const STANDBYS = 2
const NOBODY = { uid: 65_534, gid: 65_534 }
/** Debian installs each major version in a directory of its own, outside the PATH. */
const DEBIAN_VERSIONS = '/usr/lib/postgresql'
const QUORUM_QUERY = "select count(*) from pg_stat_replication where sync_state = 'quorum'"

interface RunningPostgres {
  /** The primary. */
  readonly connection: {
    readonly host: string
    readonly port: number
    readonly user: string
    readonly password: string
    readonly database: string
  }
  stop(): Promise<void>
}

export class PostgresSystem {
  readonly #children: ChildProcesses
  readonly #server = findProgram('postgres', 'POSTGRES_BIN') ?? newestOfDebian()

  constructor(children: ChildProcesses) {
    this.#children = children
  }

  missing(): string | undefined {
    return this.#server === undefined
      ? 'PostgreSQL is not installed: apt-get install postgresql (or set POSTGRES_BIN)'
      : undefined
  }

  async version(): Promise<string> {
    const { stdout } = await promisify(execFile)(this.#program('postgres'), ['--version'])
    return `PostgreSQL ${/\d\S*/.exec(stdout)?.[0] ?? 'of unknown version'}`
  }

  /** PostgreSQL refuses to run as root. It then runs as `nobody`, who must be able to reach `parent`. */
  async start(parent: string): Promise<RunningPostgres> {
    const user = process.getuid?.() === 0 ? NOBODY : undefined
    const directory = join(parent, 'postgres')
    const passwordFile = join(directory, 'password')
    // A superuser can run programs, so other users of this machine must not connect.
    const password = randomUUID()
    mkdirSync(directory, { mode: 0o700 })
    writeFileSync(passwordFile, password)
    if (user !== undefined) {
      chmodSync(parent, 0o711)
      for (const path of [directory, passwordFile]) chownSync(path, user.uid, user.gid)
    }
    const [port = 0, ...standbyPorts] = await freePorts(1 + STANDBYS)
    // Variables such as PGHOSTADDR and PGSERVICE would lead the tools to another server.
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('PG'))
    const env = { ...Object.fromEntries(inherited), HOME: directory, PGPASSWORD: password }
    const run = async (program: string, ...args: string[]): Promise<string> =>
      (await promisify(execFile)(this.#program(program), args, { cwd: directory, env, ...user })).stdout.trim()
    const primary = ['-h', HOST, '-p', String(port), '-U', ROLE]
    const hasStandbys = (count: number) => () =>
      run('psql', ...primary, '-XAtc', QUORUM_QUERY, 'postgres').then(
        (found) => found === String(count) || `${found} of ${count} standbys are connected`,
        String,
      )
    const servers: Child[] = []
    const serve = (name: string, ownPort: number): void => {
      const settings = ['synchronous_standby_names=ANY 1 (*)', 'unix_socket_directories=']
      const args = ['-D', name, '-h', HOST, '-p', String(ownPort), ...settings.flatMap((each) => ['-c', each])]
      servers.push(this.#children.start(`postgres ${name}`, this.#program('postgres'), args, directory, user))
    }
    await run('initdb', '-D', 'primary', '-U', ROLE, '-A', 'scram-sha-256', '--pwfile', passwordFile, '--no-locale')
    serve('primary', port)
    await waitUntilReady(servers, hasStandbys(0))
    for (const [i, standbyPort] of standbyPorts.entries()) {
      await run('pg_basebackup', ...primary, '-D', `standby${i + 1}`, '--write-recovery-conf', '--checkpoint=fast')
      serve(`standby${i + 1}`, standbyPort)
    }
    await waitUntilReady(servers, hasStandbys(STANDBYS))
    return {
      connection: { host: HOST, port, user: ROLE, password, database: 'postgres' },
      async stop() {
        // The primary goes first, because it waits until the standbys have received its log.
        for (const server of servers) await server.stop()
      },
    }
  }

  /** The tools of a version are installed beside its server. */
  #program(name: string): string {
    return join(dirname(realpathSync(present(this.#server, 'PostgreSQL'))), name)
  }
}

function newestOfDebian(): string | undefined {
  const versions = existsSync(DEBIAN_VERSIONS) ? readdirSync(DEBIAN_VERSIONS) : []
  return versions
    .sort((a, b) => Number(b) - Number(a))
    .map((version) => join(DEBIAN_VERSIONS, version, 'bin', 'postgres'))
    .find((path) => existsSync(path))
}

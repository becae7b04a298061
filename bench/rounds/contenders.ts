/** Starts Flotilla or PostgreSQL, and connects an application through the system's ordinary client. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, connect } from '../../src/index.ts'
import { loadPackage, missingPackage, packageVersion } from '../optional-packages.ts'
import { ask, type ChildProcesses, FlotillaSystem, PostgresSystem, type RunningFlotilla } from '../systems/index.ts'

const PAUSE_SECONDS = 86_400
const CONNECTIONS = 20

interface Closable {
  close(): Promise<void>
}

export interface Contender<Application> {
  readonly label: string
  /** Returns installation instructions if the server or its client is missing. */
  missing(): string | undefined
  version(): Promise<string>
  /** Closing the result also stops the servers. */
  start(directory: string): Promise<Application & Closable>
}

/** The part of the interface of the optional npm package `pg` that the benchmarks need. */
export interface Queryable {
  /** Each connection prepares a named statement once. */
  query<Row>(query: string | { name: string; text: string; values: unknown[] }): Promise<{ rows: Row[] }>
}

export interface Pool extends Queryable {
  connect(): Promise<Queryable & { release(isBroken: boolean): void }>
  on(event: 'error', listener: () => void): void
  end(): Promise<void>
}

interface FlotillaSetup {
  readonly label: string
  /** Defaults to 3. */
  readonly stores?: number
  /** The schedulers to pause. Defaults to those that split and merge. */
  readonly paused?: readonly string[]
}

/** The cluster begins with one shard. */
export function flotillaContender<Application>(
  children: ChildProcesses,
  { label, paused = ['split', 'merge'], ...shape }: FlotillaSetup,
  open: (db: Client, cluster: RunningFlotilla) => Promise<Application>,
): Contender<Application> {
  const system = new FlotillaSystem(children, { ...shape, shards: 1 })
  return {
    label,
    missing: () => system.missing(),
    version: () => system.version(),
    async start(directory) {
      const running = await system.start(mkdtempSync(join(directory, 'flotilla-')))
      for (const name of paused) await ask(running, `/admin/schedulers/${name}/pause`, { seconds: PAUSE_SECONDS })
      const db = await connect(running.metricsUrls.map((url) => new URL(url).origin).join(','))
      return withServers({ ...(await open(db, running)), close: () => db.close() }, running)
    },
  }
}

export function postgresContender<Application>(
  children: ChildProcesses,
  open: (pool: Pool) => Promise<Application>,
): Contender<Application> {
  const system = new PostgresSystem(children)
  return {
    label: 'PostgreSQL',
    missing: () => system.missing() ?? missingPackage('pg'),
    version: async () => `${await system.version()} with pg ${packageVersion('pg')}`,
    async start(directory) {
      const running = await system.start(directory)
      // Idle connections stay open while the other systems are measured.
      const settings = { ...running.connection, ssl: false, max: CONNECTIONS, idleTimeoutMillis: 0 }
      const pool: Pool = new (loadPackage('pg').Pool)(settings)
      // The pool discards an idle connection that fails, and the next query reports a lasting failure.
      pool.on('error', () => {})
      return withServers({ ...(await open(pool)), close: () => pool.end() }, running)
    },
  }
}

export function withServers<Application extends Closable>(
  application: Application,
  servers: { stop(): Promise<void> },
): Application {
  return { ...application, close: () => application.close().finally(() => servers.stop()) }
}

/** The operations that `bench bulk` measures, and helpers for their implementations. */
import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { Agent, request } from 'node:http'
import { OperatingError } from '../operating-error.ts'
import type { Child } from '../systems/child-processes.ts'

/** No step is cut short, however large the data set. */
export const STEP_MS_MAX = 6 * 3_600_000

/** Ends the run if a member is frozen. etcd takes longest, because it deletes a prefix in one request. */
const REQUEST_MS_MAX = 15 * 60_000

/** Only Flotilla's cluster supports the TTL. */
export type Entry = readonly [key: string, value: string, ttlSeconds?: number | undefined]

export interface Member {
  readonly id: string
  readonly directory: string
  readonly port: number
  child: Child
}

/** Why the replicas of a member move to an empty one. */
export type MoveReason = 'repair' | 'balance'

export interface PreparedMove {
  /** Lets the scheduler start, and waits until all data has moved. */
  run(): Promise<void>
  /** Removes the old member and restores the settings. */
  finish(): Promise<void>
}

export interface BulkCluster {
  /** The first two members stay for the whole run. */
  readonly members: readonly Member[]
  readonly formats: readonly string[]
  /** Starts three empty members. */
  start(): Promise<void>
  /** Stops all members and deletes their data. */
  destroy(): Promise<void>
  putAll(port: number, entries: readonly Entry[]): Promise<unknown>
  put(port: number, entry: Entry): Promise<unknown>
  get(port: number, key: string): Promise<string | undefined>
  /** Returns the number of keys that the system's size report shows, if it has one. */
  du?(): Promise<number>
  isEmpty(prefix: string): Promise<boolean>
  deletePrefix(prefix: string): Promise<unknown>
  /** Waits until the cluster has stopped reorganising its data. */
  settle(): Promise<void>
  /** Kills the last member, and waits until it serves again. */
  restart(): Promise<void>
  /** Starts an empty member, and waits until it has all data. */
  fill(): Promise<void>
  /** Returns to three members after `fill`. */
  shrink(): Promise<void>
  /** Prepares the replacement of the last member, if the system has schedulers. Both reasons move the same data. */
  prepareMove?(reason: MoveReason): Promise<PreparedMove>
  backup(path: string, format: string): Promise<unknown>
  /** Creates a cluster from a backup, after `destroy`. `timed` wraps the restore itself, without starting servers. */
  restore(path: string, timed: (work: () => Promise<unknown>) => Promise<void>): Promise<void>
  /** Like `restore`, for a cluster of one member, if the system can restore both online and offline. */
  restoreAlone?(path: string, isOffline: boolean, timed: (work: () => Promise<unknown>) => Promise<void>): Promise<void>
}

/** A request that must not be retried, because it has already waited for `REQUEST_MS_MAX`. */
export class UnresponsiveError extends OperatingError {}

/** A plain `node:http` client for loopback. */
export class Http {
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 256, timeout: 2_000 })

  /** Returns the body, and rejects unless the status is 2xx. An object is sent as JSON. */
  send(port: number, method: string, path: string, body?: string | object): Promise<string> {
    const isJson = typeof body === 'object'
    const headers = isJson ? { 'Content-Type': 'application/json' } : {}
    return new Promise((resolve, reject) => {
      const options = { host: '127.0.0.1', port, method, path, headers, agent: this.#agent, timeout: REQUEST_MS_MAX }
      const sent = request(options, (response) => {
        let text = ''
        response.setEncoding('utf8').on('error', reject)
        response.on('data', (part: string) => {
          text += part
        })
        response.on('end', () => {
          if ((response.statusCode ?? 500) < 300) resolve(text)
          else reject(new OperatingError(`${method} ${path} returned ${response.statusCode}: ${text.slice(0, 300)}`))
        })
      })
      sent.on('timeout', () => sent.destroy(new UnresponsiveError(`${method} ${path} received no response`)))
      sent.on('error', reject).end(isJson ? JSON.stringify(body) : body)
    })
  }

  async json<Document>(port: number, method: string, path: string, body?: object): Promise<Document> {
    return JSON.parse(await this.send(port, method, path, body))
  }
}

/** Returns the standard output of a program that must succeed. */
export function runTool(program: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(program, args, (error, stdout) => (error ? reject(new OperatingError(error.message)) : resolve(stdout)))
  })
}

export async function removeMember({ child, directory }: Member): Promise<void> {
  await child.kill()
  await rm(directory, { recursive: true, force: true })
}

/** Locking and waiting, as the semaphore and the queue use them. */
import {
  type Client,
  invalidArgument,
  type Lock,
  type LockOptions,
  type RequestOptions,
  randomName,
  toCallOptions,
  WaitLines,
  webWorld,
} from '../client/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'

export const world = webWorld()

export const REQUEST_OPTIONS = ['signal', 'timeout', 'traceparent', 'consistency']

const waitLines = new WeakMap<Client, WaitLines>()

/** All recipes of a client share their lines, and therefore their watches. */
export function waitLinesOf(client: Client): WaitLines {
  const lines = waitLines.get(client) ?? new WaitLines(client, { ...world, name: randomName() })
  waitLines.set(client, lines)
  return lines
}

/** Validates lock options, and returns those that apply to every request. */
export function requestOf(options: LockOptions): RequestOptions {
  toCallOptions('lock', options)
  const { ttl: _, wait: __, holder: ___, ...request } = options
  return request
}

/** Returns undefined if the lock is held. */
export function tryLock(client: Client, key: string, options: LockOptions): Promise<Lock | undefined> {
  return client.lock(key, { ...options, wait: 0 }).catch(ignoreFailedCondition)
}

export function ignoreFailedCondition(error: unknown): undefined {
  if (error instanceof FlotillaError && error.code === 'PRECONDITION_FAILED') return undefined
  throw error
}

export function rejectArguments(call: string, extra: readonly unknown[]): void {
  if (extra.some((argument) => argument !== undefined)) throw invalidArgument(`${call} has too many arguments`)
}

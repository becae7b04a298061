/** Wraps a client and counts its calls, including those of its locks. Each wrapper behaves like a separate process. */
import assert from 'node:assert/strict'
import { type Client, clientScopeOf, webWorld } from '../../src/client/index.ts'
import { CLIENT_SCOPE } from '../../src/client/locking/client-scope.ts'
import type { SendOperation } from '../../src/client/locking/leader-operations.ts'
import { Locks } from '../../src/client/locking/locks.ts'

const CALLS = [
  'get',
  'getEntry',
  'getMany',
  'put',
  'increment',
  'touch',
  'del',
  'batch',
  'txn',
  'scan',
  'keys',
  'count',
  'watch',
] as const

export interface Counted {
  readonly client: Client
  /** Calls other than TTL renewals, whose number depends on elapsed time. */
  requests: number
  /** Makes every later call hang, as if the process had died. */
  isDead: boolean
}

export function countRequests(db: Client): Counted {
  const forward = <T>(name: string, call: () => T): T | Promise<never> => {
    if (name !== 'touch') counted.requests++
    return counted.isDead ? new Promise<never>(() => {}) : call()
  }
  const client = Object.fromEntries(
    CALLS.map((name) => [name, (...args: unknown[]) => forward(name, () => Reflect.apply(db[name], db, args))]),
  ) as unknown as Client
  const scope = clientScopeOf(db) ?? assert.fail()
  const send: SendOperation = (name, target, fields, options) =>
    forward(name, () => scope.locks.leader.call(name, target, fields as never, options))
  const locks = new Locks(client, webWorld(), send)
  // A queue reaches the leader through the scope of its client.
  Object.assign(client, { [CLIENT_SCOPE]: () => ({ ...scope, locks }) })
  client.lock = (key, options) => locks.take(key, options)
  const counted = { client, requests: 0, isDead: false }
  return counted
}

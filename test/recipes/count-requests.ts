/** Wraps a client and counts its calls, including those of its locks. Each wrapper behaves like a separate process. */
import { type Client, webWorld } from '../../src/client/index.ts'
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

/** With `polls: false`, a waiting lock has no timers, so only a watch event can wake it. */
export function countRequests(db: Client, { polls = true } = {}): Counted {
  const call =
    (name: (typeof CALLS)[number]) =>
    (...args: unknown[]): unknown => {
      if (name !== 'touch') counted.requests++
      return counted.isDead ? new Promise(() => {}) : Reflect.apply(db[name], db, args)
    }
  const client = Object.fromEntries(CALLS.map((name) => [name, call(name)])) as unknown as Client
  const locks = new Locks(client, { ...webWorld(), ...(polls ? {} : { awaited: { after: () => ({ cancel() {} }) } }) })
  client.lock = (key, options) => locks.take(key, options)
  const counted = { client, requests: 0, isDead: false }
  return counted
}

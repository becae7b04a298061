/**
 * The arguments and results of lock and queue operations. An operation's name is also the path of its route, and the
 * machine name in its `execute` request. Durations are in milliseconds, except `ttl`.
 */

/** The largest `limit` of a take. */
export const TAKE_JOBS_MAX = 100

/** See `long-poll.ts`. */
interface Poll {
  readonly ttl: number
  readonly holder?: string | undefined
  readonly wait?: number | undefined
  readonly request?: string | undefined
  readonly sequence?: number | undefined
  readonly waited?: number | undefined
  /** Set by the router: `<request>/<sequence>/<nonce>`. It is stored in the lock as its id. */
  readonly grant?: string | undefined
}

/** Undoes the grants of a request, or only the given one. */
interface Abandon {
  readonly request: string
  readonly grant?: string | undefined
}

interface Page {
  readonly cursor?: string | undefined
}

export interface Arguments {
  'locks/acquire': Poll
  'locks/renew': { readonly token: number; readonly ttl?: number | undefined }
  'locks/release': { readonly token: number }
  'locks/abandon': Abandon
  /** `value` is base64. */
  'queues/push': { readonly value: string; readonly id?: string | undefined; readonly delay?: number | undefined }
  'queues/take': Poll & {
    readonly limit?: number | undefined
    readonly maxAttempts?: number | undefined
    readonly backoff?: number | undefined
    readonly maxBackoff?: number | undefined
  }
  'queues/done': { readonly receipt: string }
  'queues/renew': { readonly receipt: string; readonly ttl?: number | undefined }
  'queues/give-back': {
    readonly receipt: string
    readonly delay?: number | undefined
    readonly reason?: 'throttled' | undefined
  }
  'queues/abandon': Abandon
  'queues/cancel': { readonly id: string }
  'queues/purge': Page & { readonly state?: 'waiting' | 'active' | 'delayed' | 'dead' | undefined }
  'queues/retry': Page & { readonly id?: string | undefined }
  'queues/dead-letters': Page & { readonly limit?: number | undefined }
  'queues/counts': Record<never, never>
  'queues/time': Record<never, never>
}

interface ListedJob {
  readonly id: string
  readonly value: string
  readonly encoding: 'utf8' | 'base64'
  readonly attempts: number
}

export interface DeliveredJob extends ListedJob {
  readonly receipt: string
}

/** `waited` is a lower bound of the time between sending the request and the start of the TTL. */
export interface Results {
  'locks/acquire': { readonly token: number; readonly waited: number }
  'locks/renew': { readonly held: boolean }
  'locks/release': { readonly released: boolean }
  'locks/abandon': { readonly ok: boolean }
  'queues/push': { readonly id: string; readonly added: boolean }
  'queues/take': { readonly jobs: readonly DeliveredJob[]; readonly waited: number }
  'queues/done': { readonly ok: boolean }
  'queues/renew': { readonly ok: boolean }
  'queues/give-back': { readonly ok: boolean }
  'queues/abandon': { readonly ok: boolean }
  'queues/cancel': { readonly ok: boolean }
  'queues/purge': { readonly count: number; readonly next: string | null }
  'queues/retry': { readonly count: number; readonly next: string | null }
  'queues/dead-letters': { readonly jobs: readonly ListedJob[]; readonly next: string | null }
  'queues/counts': Readonly<Record<'waiting' | 'active' | 'delayed' | 'dead', number>> & {
    readonly oldestAge: number | null
  }
  'queues/time': { readonly time: number }
}

export type OperationName = keyof Arguments
export type WaitingName = 'locks/acquire' | 'queues/take'

export type Operation<Name extends OperationName = OperationName> = {
  [Each in Name]: Arguments[Each] & { readonly name: Each }
}[Name]

export function isWaiting(name: string): name is WaitingName {
  return name === 'locks/acquire' || name === 'queues/take'
}

export function isQuery(name: string): boolean {
  return name === 'queues/counts' || name === 'queues/dead-letters' || name === 'queues/time'
}

export function abandonOf(name: WaitingName): 'locks/abandon' | 'queues/abandon' {
  return name === 'locks/acquire' ? 'locks/abandon' : 'queues/abandon'
}

/** The key whose leader runs the operation: that of the lock, or the queue's counter, `QueueLayout.last`. */
export function routingKeyOf(name: OperationName, target: string): string {
  return name.startsWith('locks/') ? target : `${target}/last`
}

/**
 * The arguments and results of lock and queue operations. An operation's name is also the path of its route, and the
 * machine name in its `execute` request. Durations are in milliseconds, except `ttl`.
 */
import type { JobDetails } from './job-details.ts'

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

export const JOB_STATES = ['waiting', 'active', 'delayed', 'dead'] as const
export type JobStateName = (typeof JOB_STATES)[number]

interface Listing extends Page {
  readonly limit?: number | undefined
}

type None = Record<never, never>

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
    readonly error?: string | undefined
  }
  'queues/fail': { readonly receipt: string; readonly error?: string | undefined }
  'queues/keep-defaults': { readonly receipt: string; readonly defaults: string }
  'queues/abandon': Abandon
  'queues/cancel': { readonly id: string }
  'queues/purge': Page & { readonly state?: JobStateName | undefined }
  'queues/retry': Page & { readonly id?: string | undefined }
  'queues/dead-letters': Listing
  'queues/jobs': Listing & { readonly state?: JobStateName | undefined }
  'queues/counts': None
  'queues/time': None
  'queues/pause': None
  'queues/resume': None
  /** `value` is base64. */
  'queues/schedule': {
    readonly schedule: string
    readonly cron: string
    readonly timeZone?: string | undefined
    readonly value: string
  }
  'queues/unschedule': { readonly schedule: string }
  'queues/schedules': Listing
  'queues/describe': None
  /** Its target is a prefix of names. */
  'queues/list': Listing
}

export interface EncodedValue {
  readonly value: string
  readonly encoding: 'utf8' | 'base64'
}

export interface DescribedJob extends EncodedValue, JobDetails {
  readonly id: string
  readonly attempts: number
}

export interface ListedJob extends DescribedJob {
  readonly state: JobStateName
  readonly dueAt?: number
}

export interface DeliveredJob extends DescribedJob {
  readonly receipt: string
}

export interface ListedSchedule extends EncodedValue {
  readonly schedule: string
  readonly cron: string
  readonly timeZone: string
  readonly nextAt: number | null
}

export interface ListedQueue {
  readonly queue: string
  readonly keyEncoding: EncodedValue['encoding']
  readonly paused: boolean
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
  'queues/fail': { readonly ok: boolean }
  'queues/keep-defaults': { readonly ok: boolean }
  'queues/abandon': { readonly ok: boolean }
  'queues/cancel': { readonly ok: boolean }
  'queues/purge': { readonly count: number; readonly next: string | null }
  'queues/retry': { readonly count: number; readonly next: string | null }
  'queues/dead-letters': { readonly jobs: readonly ListedJob[]; readonly next: string | null }
  'queues/jobs': { readonly jobs: readonly ListedJob[]; readonly next: string | null }
  'queues/counts': Readonly<Record<JobStateName, number>> & {
    readonly oldestAge: number | null
    readonly paused?: true
  }
  'queues/time': { readonly time: number }
  'queues/pause': { readonly changed: boolean }
  'queues/resume': { readonly changed: boolean }
  'queues/schedule': { readonly nextAt: number | null }
  'queues/unschedule': { readonly ok: boolean }
  'queues/schedules': { readonly schedules: readonly ListedSchedule[]; readonly next: string | null }
  'queues/describe': { readonly exists: boolean; readonly paused: boolean }
  'queues/list': { readonly queues: readonly ListedQueue[]; readonly next: string | null }
}

export type OperationName = keyof Arguments
export type WaitingName = 'locks/acquire' | 'queues/take'

export type Operation<Name extends OperationName = OperationName> = {
  [Each in Name]: Arguments[Each] & { readonly name: Each }
}[Name]

export function isWaiting(name: string): name is WaitingName {
  return name === 'locks/acquire' || name === 'queues/take'
}

const QUERIES = [
  'queues/counts',
  'queues/dead-letters',
  'queues/describe',
  'queues/jobs',
  'queues/list',
  'queues/schedules',
  'queues/time',
] as const
export type QueryName = (typeof QUERIES)[number]

export function isQuery(name: string): name is QueryName {
  return (QUERIES as readonly string[]).includes(name)
}

/** Whether the operation has the `value` of a job. */
export function hasValue(name: string): boolean {
  return name === 'queues/push' || name === 'queues/schedule'
}

/** The field of an HTTP request that has the operation's target. */
export function targetFieldOf(name: OperationName): 'key' | 'queue' | 'prefix' {
  if (name.startsWith('locks/')) return 'key'
  return name === 'queues/list' ? 'prefix' : 'queue'
}

export function abandonOf(name: WaitingName): 'locks/abandon' | 'queues/abandon' {
  return name === 'locks/acquire' ? 'locks/abandon' : 'queues/abandon'
}

/** The key whose leader runs the operation: that of the lock, or the queue's counter, `QueueLayout.last`. */
export function routingKeyOf(name: OperationName, target: string): string {
  return name.startsWith('locks/') ? target : `${target}/last`
}

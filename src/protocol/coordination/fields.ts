/** The fields of each lock and queue operation, from which validation and the OpenAPI document are derived. */
import { LIMITS } from '../../base/index.ts'
import { type Arguments, type OperationName, TAKE_JOBS_MAX } from './operations.ts'

export type OperationField = { readonly description: string; readonly isRequired?: true } & (
  | { readonly type: 'integer' | 'number'; readonly min: number; readonly max: number }
  | { readonly type: 'string'; readonly min: number; readonly max: number; readonly pattern?: RegExp }
)

const integer = (description: string, min: number, max = Number.MAX_SAFE_INTEGER) =>
  ({ type: 'integer', description, min, max }) as const
const duration = (description: string) => ({ type: 'number', description, min: 0, max: LIMITS.delayMsMax }) as const
const text = (description: string, max: number, min = 1) => ({ type: 'string', description, min, max }) as const
const required = (field: OperationField): OperationField => ({ ...field, isRequired: true })

const ttl = integer('Seconds until the lease expires unless it is renewed', 1, LIMITS.ttlSecondsMax)
const token = required(integer('The fencing token', 1))
const receipt = required(text('The receipt of a delivery', 128))
const cursor = { ...text('The `next` of the previous response', 4 * LIMITS.keyBytesMax), pattern: /^[\w-]+\.[\w-]+$/ }
const id = text('The id of a job', LIMITS.keyBytesMax)
const value = required(text('Up to 1 MiB', 4 * Math.ceil(LIMITS.valueBytesMax / 3), 0))
const error = text('Why the attempt failed. Its first KiB becomes the `lastError` of the job', LIMITS.valueBytesMax, 0)
const defaults = text(
  'Text that later deliveries of the job have as `defaults`. Its limit counts the bytes of its JSON, and six for a slash',
  LIMITS.jobDefaultsBytesMax,
)
const schedule = required(text('The name of a schedule', LIMITS.jobIdCharsMax))
const state = (description: string) => ({ ...text(description, 16), pattern: /^(waiting|active|delayed|dead)$/ })
const limit = integer('The most to list; 100 by default', 1, 1000)
const grant = text('Reserved for routers', 128)
const request = { ...text('A random id, for a client that repeats its own polls', 64), pattern: /^[\w.-]+$/ }
const POLL = {
  ttl: required(ttl),
  wait: duration('Milliseconds to wait; 0 by default'),
  holder: text('A name for the holder', LIMITS.lockHolderCharsMax, 0),
  request,
  sequence: integer('The number of earlier polls of the request', 0),
  waited: duration('Milliseconds since the first poll of the request'),
  grant,
}

export const OPERATION_FIELDS: { readonly [Name in OperationName]: Record<keyof Arguments[Name], OperationField> } = {
  'locks/acquire': POLL,
  'locks/renew': { token, ttl },
  'locks/release': { token },
  'locks/abandon': { request: required(request), grant },
  'queues/push': {
    value,
    id: text('The push has no effect while a job with this id exists', LIMITS.jobIdCharsMax),
    delay: duration('Milliseconds until the job is available'),
  },
  'queues/take': {
    ...POLL,
    limit: integer('The most jobs to take; 1 by default', 1, TAKE_JOBS_MAX),
    maxAttempts: integer('Deliveries after which a job becomes a dead letter; unlimited by default', 1),
    backoff: duration('Milliseconds until a returned job is available, doubled for each further attempt'),
    maxBackoff: duration('The longest backoff in milliseconds; one hour by default'),
  },
  'queues/done': { receipt },
  'queues/renew': { receipt, ttl },
  'queues/give-back': {
    receipt,
    delay: duration('Milliseconds until the job is available; the backoff by default'),
    reason: { ...text('With `throttled`, the delivery does not count as an attempt', 16), pattern: /^throttled$/ },
    error,
  },
  'queues/fail': { receipt, error },
  'queues/keep-defaults': {
    receipt,
    defaults: required(defaults),
  },
  'queues/abandon': { request: required(request), grant },
  'queues/cancel': { id: required(id) },
  'queues/purge': { state: state('The jobs to delete; all by default'), cursor },
  'queues/retry': { id, cursor },
  'queues/dead-letters': { limit, cursor },
  'queues/jobs': { state: state('The jobs to list; all by default'), limit, cursor },
  'queues/counts': {},
  'queues/time': {},
  'queues/pause': {},
  'queues/resume': {},
  'queues/schedule': {
    schedule,
    cron: required(text('Five fields, or six of which the first is the second', 1024)),
    timeZone: text('The name of an IANA time zone; UTC by default', 64),
    value,
  },
  'queues/unschedule': { schedule },
  'queues/schedules': { limit, cursor },
  'queues/describe': {},
  'queues/list': { limit, cursor: { ...cursor, pattern: /^[\w-]+$/ } },
}

export function isOperationName(name: string): name is OperationName {
  return Object.hasOwn(OPERATION_FIELDS, name)
}

/** Describes the first invalid field, if any. */
export function invalidField(name: OperationName, values: Readonly<Record<string, unknown>>): string | undefined {
  const fields: Record<string, OperationField> = OPERATION_FIELDS[name]
  for (const key in fields) {
    const field = fields[key] as OperationField
    if (values[key] === undefined && field.isRequired !== true) continue
    const requirement = unmetRequirement(field, values[key])
    if (requirement !== undefined) return `${key} must ${requirement}`
  }
  return undefined
}

function unmetRequirement(field: OperationField, value: unknown): string | undefined {
  const { min, max } = field
  if (field.type === 'string') {
    if (typeof value !== 'string' || value.length < min || value.length > max || !value.isWellFormed())
      return `be a string of ${min} to ${max} characters`
    return field.pattern?.test(value) === false ? `match ${field.pattern.source}` : undefined
  }
  const isNumber = typeof value === 'number' && (field.type === 'number' || Number.isInteger(value))
  if (isNumber && value >= min && value <= max) return undefined
  return `be ${field.type === 'number' ? 'a number' : 'an integer'} from ${min} to ${max}`
}

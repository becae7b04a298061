/** The definitions of the lock and queue routes. */
import { z } from 'zod'
import {
  hasValue,
  isQuery,
  isWaiting,
  JOB_STATES,
  type OperationName,
  targetFieldOf,
} from '../../../protocol/coordination/index.ts'
import { OPERATION_FIELDS, type OperationField } from '../../../protocol/index.ts'
import { encoding } from '../../openapi/common-schemas.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { idempotencyKey, JSON_TYPE, keyReused, timeout } from '../kv/parameters.ts'
import { runOperation } from './handler.ts'

const ok = (description: string) => ({ ok: z.boolean().describe(description) })
const valid = ok('False if the receipt is stale.')
const time = (description: string) => z.int().describe(`${description}, in Unix milliseconds.`)
const job = z.object({
  id: z.string(),
  value: z.string(),
  encoding,
  attempts: z.int(),
  lastError: z.string().optional().describe('Why the last failed attempt failed.'),
  failedAt: time('When that failure was recorded').optional(),
  scheduledAt: time('The time of the schedule that released the job').optional(),
  defaults: z.string().optional().describe('The text of `keep-defaults`.'),
})
const jobs = z.array(job.extend({ state: z.enum(JOB_STATES), dueAt: time('When a delayed job is due').optional() }))
const nextAt = time('The time of the next job, or null while the leader cannot evaluate it').nullable()
const schedules = z.array(
  z.object({ schedule: z.string(), cron: z.string(), timeZone: z.string(), nextAt, value: z.string(), encoding }),
)
const queues = z.array(z.object({ queue: z.string(), keyEncoding: encoding, paused: z.boolean() }))
const changed = { changed: z.boolean().describe('False if the queue was in that state already.') }
const paused = z.literal(true).optional().describe('Present while the queue is paused.')
const next = z.string().nullable().describe('If not null, repeat the request with this as `cursor`.')
const waited = z.int().describe('The TTL started at least this many milliseconds after the request was sent.')
const retry = z.object({ retry: z.literal(true).describe('Only with `request`: poll again with the next `sequence`.') })
const counts = { waiting: z.int(), active: z.int(), delayed: z.int(), dead: z.int() }
const oldestAge = z.int().nullable().describe('Milliseconds since the first waiting or active job became available.')

const ROUTES: Record<OperationName, readonly [operationId: string, summary: string, result: z.ZodRawShape]> = {
  'locks/acquire': ['acquireLock', 'Acquire a lock, waiting in arrival order', { token: z.int(), waited }],
  'locks/renew': ['renewLock', 'Restart the TTL of a lock', { held: z.boolean() }],
  'locks/release': ['releaseLock', 'Release a lock to the next waiter', { released: z.boolean() }],
  'locks/abandon': ['abandonAcquire', 'Cancel an acquisition that has a `request`', ok('Always true.')],
  'queues/push': ['pushJob', 'Add a job', { id: z.string(), added: z.boolean() }],
  'queues/take': ['takeJobs', 'Take the next jobs', { jobs: z.array(job.extend({ receipt: z.string() })), waited }],
  'queues/done': ['completeJob', 'Complete a job', valid],
  'queues/renew': ['renewJob', 'Restart the TTL of a delivery', valid],
  'queues/give-back': ['giveBackJob', 'Return a job for another attempt', valid],
  'queues/fail': ['failJob', 'Make a job a dead letter, whatever its attempts', valid],
  'queues/keep-defaults': ['keepJobDefaults', 'Store the defaults that a schema has generated for a job', valid],
  'queues/abandon': ['abandonTake', 'Cancel a take that has a `request`', ok('Always true.')],
  'queues/cancel': ['cancelJob', 'Delete a job in any state', ok('False if no job has the id.')],
  'queues/purge': ['purgeJobs', 'Delete a page of jobs', { count: z.int(), next }],
  'queues/retry': ['retryDeadLetters', 'Queue one dead letter again, or a page of them', { count: z.int(), next }],
  'queues/dead-letters': ['listDeadLetters', 'List a page of dead letters', { jobs, next }],
  'queues/jobs': ['listJobs', 'List a page of jobs', { jobs, next }],
  'queues/counts': ['countJobs', 'Count the jobs in each state', { ...counts, oldestAge, paused }],
  'queues/time': ['getQueueTime', 'Get the Unix time in milliseconds by which delays are measured', { time: z.int() }],
  'queues/pause': ['pauseQueue', 'Stop delivering jobs', changed],
  'queues/resume': ['resumeQueue', 'Deliver jobs again', changed],
  'queues/schedule': ['putSchedule', 'Create or replace a schedule', { nextAt }],
  'queues/unschedule': ['deleteSchedule', 'Delete a schedule', ok('False if no schedule has the name.')],
  'queues/schedules': ['listSchedules', 'List a page of schedules', { schedules, next }],
  'queues/describe': ['describeQueue', 'Find out whether a queue exists', { exists: z.boolean(), paused: z.boolean() }],
  'queues/list': ['listQueues', 'List a page of the queues that the token covers', { queues, next }],
}

export function coordinationRoutes(): RouteDefinition[] {
  return (Object.keys(ROUTES) as OperationName[]).map((name) => {
    const [operationId, summary, result] = ROUTES[name]
    const request = requestOf(name)
    const known = Object.keys(request)
    const takesKey = !isWaiting(name) && !isQuery(name)
    const schema = isWaiting(name) ? z.union([z.object(result), retry]) : z.object(result)
    return {
      method: 'POST',
      path: `/${name}`,
      handler: (exchange) => runOperation(exchange, name, known),
      access: 'token',
      tag: 'data',
      role: isQuery(name) ? 'read' : 'write',
      checksKeys: true,
      operationId,
      summary,
      parameters: takesKey ? [idempotencyKey, timeout] : [timeout],
      body: { description: 'The arguments', content: [{ type: JSON_TYPE, schema: z.object(request) }] },
      responses: [
        { status: 200, description: 'The result', content: [{ type: JSON_TYPE, schema }] },
        ...(name === 'locks/acquire' ? [{ status: 412, description: 'The lock is still held after `wait`' }] : []),
        { status: 413, description: 'The key, name or value is too large' },
        ...(takesKey ? [keyReused] : []),
      ],
    }
  })
}

function requestOf(name: OperationName): z.ZodRawShape {
  const fields = Object.entries<OperationField>(OPERATION_FIELDS[name]).filter(([field]) => field !== 'grant')
  return {
    [targetFieldOf(name)]: name === 'queues/list' ? z.string().optional() : z.string(),
    keyEncoding: encoding.optional(),
    ...Object.fromEntries(fields.map(([field, rule]) => [field, schemaOf(rule)])),
    ...(hasValue(name) ? { encoding: encoding.optional() } : {}),
  }
}

function schemaOf(field: OperationField): z.ZodType {
  const text = field.type === 'string' && (field.pattern === undefined ? z.string() : z.string().regex(field.pattern))
  const schema = (text || (field.type === 'integer' ? z.int() : z.number())).min(field.min).max(field.max)
  return (field.isRequired ? schema : schema.optional()).describe(`${field.description}.`)
}

/** Producers, workers, operators and lock holders. Some holders die, and some act after their lease has expired. */
import { CLOCK_RATE_RATIO_MAX, type Clock, sleep } from '../../base/index.ts'
import {
  longPoll,
  type OperationName,
  padded,
  QueueLayout,
  type Results,
  safeCounter,
  type WaitingName,
} from '../../protocol/coordination/index.ts'
import type { Router } from '../../router/index.ts'
import { WALL_START_MS } from '../sim/simulated-process.ts'
import type { Grant } from './grant-history.ts'
import type { DrawContext, OperationKind, PlannedOperation, Span } from './planned-operation.ts'
import { reservedKey } from './reserved-keys.ts'

export const QUEUE = reservedKey(2, 'jobs')
const LOCK = reservedKey(1, 'mutex')
const LAYOUT = new QueueLayout(QUEUE)
/** Split keys that separate a queue's parts, and its items. */
export const QUEUE_CUTS = [
  LAYOUT.items,
  LAYOUT.items + padded(safeCounter(0, 0, WALL_START_MS + 8_000)),
  LAYOUT.last,
  LAYOUT.paused,
  LAYOUT.taken,
  LAYOUT.upcoming,
]
const TTL_SECONDS = 1

export const COORDINATION: OperationKind = {
  weight: 12,
  draw(context) {
    const roll = context.random.below(22)
    if (roll >= 20) return roll === 20 ? pauseBriefly(context) : schedule(context)
    return roll < 4 ? push(context) : hold(context, roll < 14 ? 'queues/take' : 'locks/acquire')
  },
}

function push({ random, newValue }: DrawContext): PlannedOperation {
  const job = newValue()
  const fields = { value: btoa(job), delay: random.chance(200) ? 100 : 0, id: random.chance(300) ? job : undefined }
  const idempotencyKey = random.chance(500) ? job : undefined
  return {
    kind: 'push',
    text: `push ${job}`,
    keys: [LAYOUT.last],
    perform: (router, timeoutMs) => router.coordinate('queues/push', QUEUE, fields, { timeoutMs, idempotencyKey }),
    recordOutcome({ coordination }, _, end) {
      const isNone = end.kind === 'error' && end.error.outcome === 'none'
      coordination.pushes.set(job, end.kind === 'response' ? 'done' : isNone ? 'none' : 'unknown')
    },
  }
}

/** Takes a job during the pause, so that a delivery would not go unnoticed. */
function pauseBriefly(context: DrawContext): PlannedOperation {
  const { nowMs } = context
  const take = hold(context, 'queues/take')
  let pause: Span | undefined
  let resume: Span | undefined
  return {
    kind: 'pause',
    text: `pause, ${take.text}, and resume`,
    keys: [LAYOUT.last],
    async perform(router, timeoutMs, clock) {
      const call = { timeoutMs: timeoutMs / 4 }
      const calledMs = nowMs()
      try {
        await router.coordinate('queues/pause', QUEUE, {}, call)
        pause = { calledMs, returnedMs: nowMs() }
        await take.perform(router, call.timeoutMs, clock)
      } finally {
        resume = { calledMs: nowMs(), returnedMs: Number.POSITIVE_INFINITY }
        await router.coordinate('queues/resume', QUEUE, {}, call)
        resume = { ...resume, returnedMs: nowMs() }
      }
    },
    recordOutcome(recorder, ...outcome) {
      take.recordOutcome(recorder, ...outcome)
      if (pause !== undefined) recorder.coordination.pauses.push(pause)
      if (resume !== undefined) recorder.coordination.resumes.push(resume)
    },
  }
}

/** The expressions share times, which a change from one to the other must not release again. */
function schedule({ random }: DrawContext): PlannedOperation {
  const fields = { schedule: 'tick', cron: random.chance(700) ? '* * * * * *' : '*/2 * * * * *', value: btoa('tick') }
  return {
    kind: 'schedule',
    text: `schedule ${fields.cron}`,
    keys: [LAYOUT.last],
    perform: (router, timeoutMs) => router.coordinate('queues/schedule', QUEUE, fields, { timeoutMs }),
    recordOutcome() {},
  }
}

function hold({ random, newValue, nowMs }: DrawContext, name: WaitingName): PlannedOperation {
  const isLock = name === 'locks/acquire'
  const target = isLock ? LOCK : QUEUE
  const request = newValue().replace('.', '-').padStart(16, '0')
  const ending: OperationName = isLock ? 'locks/release' : random.chance(750) ? 'queues/done' : 'queues/give-back'
  const [dies, isLate, waitMs] = [random.chance(80), random.chance(80), random.pick([0, 100, 700]) ?? 0]
  let grant: Grant | undefined
  const perform = async (router: Router, timeoutMs: number, clock: Clock): Promise<void> => {
    const [calledMs, deadlineMs] = [nowMs(), clock.nowMs() + timeoutMs]
    const leftMs = (): number => Math.max(1, deadlineMs - clock.nowMs())
    const pause = (ms: number) => sleep(clock, Math.min(ms, leftMs() / 1.2))
    const { result } = await longPoll<Results[WaitingName]>({
      waitMs: Math.min(waitMs, timeoutMs / 4),
      timeoutMs: timeoutMs / 3,
      nowMs: () => clock.nowMs(),
      pause,
      send: (poll, limitMs) =>
        router.coordinate(name, target, { ...poll, request, ttl: TTL_SECONDS }, { timeoutMs: limitMs }),
    })
    const held = heldBy(result)
    if (held === undefined) return
    const untilMs = calledMs + (1000 * TTL_SECONDS) / CLOCK_RATE_RATIO_MAX
    grant = {
      subject: held.subject,
      order: held.order,
      ...(!isLock && { takenMs: calledMs }),
      receivedMs: nowMs(),
      untilMs,
      completion: 'none',
    }
    if (dies) return
    await pause(isLate ? 2_500 : 20)
    grant.untilMs = Math.min(untilMs, nowMs())
    if (ending === 'queues/done') grant.completion = 'unknown'
    const ended = await router.coordinate(ending, target, held.proof, { timeoutMs: leftMs(), idempotencyKey: request })
    if (ending === 'queues/done') grant.completion = (ended as Results['queues/done']).ok ? 'done' : 'none'
  }
  return {
    kind: isLock ? 'lock' : 'take',
    text: `${name} as ${request}, then ${dies ? 'die' : ending}`,
    keys: [target],
    perform,
    recordOutcome({ coordination }) {
      if (grant !== undefined) coordination.grants.push(grant)
    },
  }
}

function heldBy(result: Results[WaitingName]) {
  if ('token' in result) return { subject: LOCK, order: result.token, proof: { token: result.token } }
  const [job] = result.jobs
  if (job === undefined) return undefined
  // Two jobs for one time of the schedule would appear as a repeated delivery.
  const subject = job.scheduledAt === undefined ? job.value : `${job.value} at ${job.scheduledAt}`
  return { subject, order: job.attempts, proof: { receipt: job.receipt } }
}

/** One request to one shard as a promise, and deadlines that several requests share. Used by the operations of the router that consist of more than one. */
import type { Shard } from '../../shard-map/index.ts'
import { extended, LIMITS } from '../base/index.ts'
import type { Reply } from '../protocol/index.ts'
import { type CallTarget, RoutedCall } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions } from './types.ts'

/** Node keeps a list for each length of timer, and wakes up for it even when its timers were cancelled. So all waits begin with the same length. */
const FIRST_WAIT_MS = 1_000

/** Rejects with a FlotillaError. */
export function route(
  context: RoutingContext,
  target: CallTarget,
  options: CallOptions,
): Promise<{ readonly reply: Reply; readonly shard: Shard }> {
  return new Promise((resolve, reject) => {
    new RoutedCall(context, target, options, (reply, shard) => resolve({ reply, shard }), reject).start()
  })
}

export function deadlineOf({ clock }: Pick<RoutingContext, 'clock'>, options: CallOptions): number {
  return clock.nowMs() + (options.timeoutMs ?? LIMITS.requestTimeoutMsDefault)
}

/** The options for what is still to be done by then. */
export function until<Options extends CallOptions>(
  { clock }: Pick<RoutingContext, 'clock'>,
  options: Options,
  deadlineMs: number,
): Options {
  const timeoutMs = Math.max(1, deadlineMs - clock.nowMs())
  // A copy that gains no field is the cheaper one.
  return options.timeoutMs === undefined ? extended(options, { timeoutMs }) : { ...options, timeoutMs }
}

/** Undefined when `work` has no result by then. It goes on all the same. */
export function unlessLate<Result>(
  { clock }: Pick<RoutingContext, 'clock'>,
  work: Promise<Result>,
  deadlineMs: number,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const leftMs = (): number => Math.max(1, deadlineMs - clock.nowMs())
    const giveUp = (): void => resolve(undefined)
    const waitOn = (): void => {
      timer = clock.after(leftMs(), giveUp)
    }
    let timer = leftMs() > FIRST_WAIT_MS ? clock.after(FIRST_WAIT_MS, waitOn) : clock.after(leftMs(), giveUp)
    work.then(resolve, reject).then(() => timer.cancel())
  })
}

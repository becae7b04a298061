/** A promise wrapper for `RoutedCall`, and deadline helpers for operations that send several requests. */
import type { Shard, StoreId } from '../../shard-map/index.ts'
import { LIMITS } from '../base/index.ts'
import type { ReplyTo, RequestKind } from '../protocol/index.ts'
import { type CallTarget, RoutedCall } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions } from './types.ts'

/**
 * Node keeps one timer list per duration and wakes up for it even if its timers were cancelled. Starting all waits with
 * the same duration keeps them in one list.
 */
const FIRST_WAIT_MS = 1_000

/** Resolves with a reply that is declared for the request, or rejects with a `CallFailure`. */
export function route<Kind extends RequestKind>(
  context: RoutingContext,
  target: CallTarget<Kind>,
  options: CallOptions,
): Promise<{ readonly reply: ReplyTo<Kind>; readonly shard: Shard; readonly store: StoreId }> {
  return new Promise((resolve, reject) => {
    new RoutedCall(context, target, options, (reply, shard, store) => resolve({ reply, shard, store }), reject).start()
  })
}

export function deadlineOf({ clock }: Pick<RoutingContext, 'clock'>, options: CallOptions): number {
  return clock.nowMs() + (options.timeoutMs ?? LIMITS.requestTimeoutMsDefault)
}

/** Returns the options with the timeout reduced to the time left until the deadline. With none left, nothing is sent. */
export function until<Options extends CallOptions>(
  { clock }: Pick<RoutingContext, 'clock'>,
  options: Options,
  deadlineMs: number,
): Options {
  const timeoutMs = Math.max(0, deadlineMs - clock.nowMs())
  return { ...options, timeoutMs }
}

/** Resolves to undefined if `work` misses the deadline. The work is not cancelled. */
export function unlessLate<Result>(
  { clock }: Pick<RoutingContext, 'clock'>,
  work: Promise<Result>,
  deadlineMs: number,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const leftMs = (): number => Math.max(1, deadlineMs - clock.nowMs())
    const onTimeout = (): void => resolve(undefined)
    const waitOn = (): void => {
      timer = clock.after(leftMs(), onTimeout)
    }
    let timer = leftMs() > FIRST_WAIT_MS ? clock.after(FIRST_WAIT_MS, waitOn) : clock.after(leftMs(), onTimeout)
    work.then(resolve, reject).then(() => timer.cancel())
  })
}

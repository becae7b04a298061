/** Retries with exponential backoff, so that long-running commands survive leader changes and store restarts. */
import { exponentialBackoffMs, sleep } from '../../src/base/index.ts'
import { CliError, type Context, EXIT, type Session } from './index.ts'

const ATTEMPTS_MAX = 8
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 3_000
/** From a proxy, these leave the outcome of a write unknown, but a retry would be rejected too. */
const LASTING_CODES: readonly string[] = [
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'VALUE_TOO_LARGE',
  'HEADERS_TOO_LARGE',
  'ROUTE_NOT_FOUND',
]

export interface RetryOptions {
  readonly attemptsMax?: number
  /** Called before each retry. Throwing from it stops the retries. */
  readonly failed?: (error: CliError) => void
}

/**
 * Retries idempotent work, and rejects with the last error. An explicit `--timeout` limits all attempts together;
 * `work` receives that deadline for its requests.
 */
export async function withRetries<Result>(
  { context, chosenTimeoutMs }: Pick<Session, 'chosenTimeoutMs'> & { readonly context: Pick<Context, 'clock'> },
  work: (untilMs: number | undefined) => Promise<Result>,
  { attemptsMax = ATTEMPTS_MAX, failed = () => {} }: RetryOptions = {},
): Promise<Result> {
  const untilMs = chosenTimeoutMs === undefined ? undefined : context.clock.nowMs() + chosenTimeoutMs
  for (let attempt = 1; ; attempt++) {
    try {
      return await work(untilMs)
    } catch (error) {
      if (!(error instanceof CliError) || attempt === attemptsMax || LASTING_CODES.includes(error.code)) throw error
      if (error.reason === 'upgrade-required') throw error
      if (error.exitCode !== EXIT.unavailable && error.exitCode !== EXIT.unknownOutcome) throw error
      if (untilMs !== undefined && context.clock.nowMs() + pauseMs(attempt) >= untilMs) throw error
      failed(error)
    }
    await sleep(context.clock, pauseMs(attempt))
  }
}

/** Once an address has worked, a response that is not Flotilla's comes from a proxy during an outage. */
export function asTransient(error: CliError): CliError {
  if (error.code !== 'UNAVAILABLE' || error.exitCode !== EXIT.failed) return error
  return new CliError(EXIT.unavailable, error.code, error.message, error.next)
}

function pauseMs(attempt: number): number {
  return exponentialBackoffMs(attempt, PAUSE_MS_MIN, PAUSE_MS_MAX)
}

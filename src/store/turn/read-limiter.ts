/**
 * Adds the read limit to the commands that a leader proposes; see `machine/kv/read-limit.ts`. In an upgraded cluster,
 * the first such command requests the format and waits for it briefly. If the format cannot be adopted, for example
 * during a rolling upgrade, commands are proposed without the limit.
 */
import { type Clock, FORMAT_READ_LIMIT, type FormatsInUse } from '../../base/index.ts'
import { withReadLimit } from '../../machine/index.ts'
import { namesOlderStore } from '../replica/errors.ts'

const WAIT_MS = 2000
const WAIT_INTERVAL_MS = 10 * 60_000

export class ReadLimiter {
  readonly #formats: FormatsInUse
  readonly #clock: Clock
  #waitStartedMs = Number.NEGATIVE_INFINITY

  constructor(formats: FormatsInUse, clock: Clock) {
    this.#formats = formats
    this.#clock = clock
  }

  /** Returns the command to propose, or undefined if the router must retry. */
  limit(command: Uint8Array, valueReads = 0): Uint8Array | undefined {
    const limited = withReadLimit(command, valueReads)
    if (limited === undefined) return command
    const reason = this.#formats.unavailableReason(FORMAT_READ_LIMIT)
    if (reason === undefined) return limited
    if (namesOlderStore(reason)) return command
    const nowMs = this.#clock.nowMs()
    if (nowMs - this.#waitStartedMs >= WAIT_INTERVAL_MS) this.#waitStartedMs = nowMs
    return nowMs - this.#waitStartedMs < WAIT_MS ? undefined : command
  }
}

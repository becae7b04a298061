/**
 * Session numbers distinguish instances that share an address. Every frame carries the sender's.
 *
 * | value                          | meaning                                                        |
 * |--------------------------------|----------------------------------------------------------------|
 * | 0                              | none                                                           |
 * | 1 to 2^52                      | random: clients, and stores of releases without generations    |
 * | 2^52 + stamp * 2^20 + random   | stores; `stamp` is the directory generation at process start   |
 *
 * The generation only increases, so a receiver can order two instances regardless of arrival order. The random part
 * distinguishes instances started from copies of one directory.
 */
import { assert, type Random } from '../base/index.ts'

const STAMPED_FROM = 2 ** 52
const RANDOM_RANGE = 2 ** 20
/** Lasts for centuries at one increment every few seconds. */
export const STAMP_MAX = 2 ** 32 - 1

export function randomSession(random: Random): number {
  return 1 + random.below(2 ** 26) + random.below(2 ** 26) * 2 ** 26
}

export function stampedSession(stamp: number, random: Random): number {
  assert(stamp >= 0 && stamp <= STAMP_MAX, `invalid directory generation ${stamp}`)
  return STAMPED_FROM + stamp * RANDOM_RANGE + 1 + random.below(RANDOM_RANGE - 1)
}

/** Returns the directory generation, or undefined for a random session. */
export function sessionStamp(session: number): number | undefined {
  return session > STAMPED_FROM ? Math.floor((session - STAMPED_FROM) / RANDOM_RANGE) : undefined
}

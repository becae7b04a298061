/**
 * Session numbers distinguish instances that share an address. Every frame carries the sender's.
 *
 * | value                          | meaning                                                        |
 * |--------------------------------|----------------------------------------------------------------|
 * | 0                              | none                                                           |
 * | 1 to 2^52                      | random: clients                                                |
 * | 2^52 + gen * 2^20 + random     | stores; `gen` is the directory generation at process start     |
 *
 * The generation only increases, so a receiver can order two instances regardless of arrival order. The random part
 * distinguishes instances started from copies of one directory.
 */
import { assert, type Random } from '../base/index.ts'

const GENERATION_SESSION_MIN = 2 ** 52
const RANDOM_RANGE = 2 ** 20
/** Lasts for centuries at one increment every few seconds. */
export const GENERATION_MAX = 2 ** 32 - 1

export function randomSession(random: Random): number {
  return 1 + random.below(2 ** 26) + random.below(2 ** 26) * 2 ** 26
}

export function sessionForGeneration(generation: number, random: Random): number {
  assert(generation >= 0 && generation <= GENERATION_MAX, `invalid directory generation ${generation}`)
  return GENERATION_SESSION_MIN + generation * RANDOM_RANGE + 1 + random.below(RANDOM_RANGE - 1)
}

/** Returns the directory generation, or undefined for a random session. */
export function sessionGeneration(session: number): number | undefined {
  return session > GENERATION_SESSION_MIN ? Math.floor((session - GENERATION_SESSION_MIN) / RANDOM_RANGE) : undefined
}

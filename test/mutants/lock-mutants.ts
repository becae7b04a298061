/** Mutants of the client's locks. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

const HELD = 'src/client/locking/held-lock.ts'
const LOCKS = 'src/client/locking/locks.ts'

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    id: 'count the life of a lock from the answer',
    area: 'locks',
    file: HELD,
    before: '        this.#untilMs = this.#endOf(sentMs)\n',
    after: '        this.#untilMs = this.#endOf(nowMs())\n',
    breaks: 'a lease ends before another client can acquire the lock',
  },
  {
    id: 'trust the own clock to run as fast as that of the cluster',
    area: 'locks',
    file: HELD,
    before: '(ttlSeconds * 1000) / CLOCK_RATE_RATIO_MAX - pollMs',
    after: 'ttlSeconds * 1000 + 0 * (pollMs + CLOCK_RATE_RATIO_MAX)',
    breaks: 'a lease ends before another client can acquire the lock',
  },
  {
    id: 'a lock does not count the sleep of its machine',
    area: 'locks',
    file: LOCKS,
    before: '=> this.#suspendAwareClock.nowMs()',
    after: '=> this.#world.clock.nowMs()',
    breaks: 'a holder detects an expired lease immediately after a suspension',
  },
  {
    id: 'release whatever lock is there',
    area: 'locks',
    file: HELD,
    before: 'client.del(key, { ifRevision: this.token, timeout })',
    after: 'client.del(key, {})',
    breaks: 'a client releases only its own lock',
  },
  {
    id: 'extend whatever lock is there',
    area: 'locks',
    file: HELD,
    before: '{ ttl: ttlSeconds, ifRevision: this.token, timeout }',
    after: '{ ttl: ttlSeconds, timeout }',
    breaks: 'a lock has at most one holder',
  },
]

/** Bugs planted in lifetimes: when they begin, who ends them, and what lies beside records. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const LIFETIME_MUTANTS: readonly Mutant[] = [
  {
    id: 'expire whatever the key has by now',
    area: 'machine',
    file: 'src/machine/kv/kv-machine.ts',
    before: 'const isDue = stored !== undefined && recordExpiry(stored) === dueMs',
    after: 'const isDue = stored !== undefined',
    breaks: 'a key that was written or touched since stays',
  },
  {
    id: 'expire at another range epoch',
    area: 'machine',
    file: 'src/machine/kv/kv-machine.ts',
    before: 'if (rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH\n    for (const { key } of rows)',
    after: 'for (const { key } of rows)',
    breaks: 'behind a change of the shard a command does nothing, on every replica alike',
  },
  {
    id: 'let the clock of a shard go back',
    area: 'machine',
    file: 'src/machine/kv/kv-machine.ts',
    before: 'if (clockMs > this.#clockMs) this.#clockMs = clockMs',
    after: 'this.#clockMs = clockMs',
    breaks: 'the time in a log only grows',
  },
  {
    id: 'begin lifetimes with the earliest moment that it may be',
    area: 'store',
    file: 'src/store/turn/submission.ts',
    before: 'const highMs = time.high()',
    after: 'const highMs = time.low()',
    breaks: 'a key is there at least as long as it was promised',
  },
  {
    id: 'end lifetimes with the latest moment that it may be',
    area: 'store',
    file: 'src/store/maintenance/expiry.ts',
    before: 'const clockMs = this.#store.time.low()',
    after: 'const clockMs = this.#store.time.high()',
    breaks: 'a key is there at least as long as it was promised',
  },
  {
    id: 'forget what was passed over when a shard is led anew',
    area: 'store',
    file: 'src/store/maintenance/expiry.ts',
    before: '  reconsider(): void {\n    this.#nextMs = 0',
    after: '  reconsider(): void {',
    breaks: 'keys go although their leader changed when they were due',
  },
  {
    id: 'open ranges end behind what lies beside records',
    area: 'data store',
    file: 'src/storage/data-keys.ts',
    before: 'export const USER_KEYS_END: DataKey = METADATA_ROWS',
    after: 'export const USER_KEYS_END: DataKey = BEYOND',
    breaks: 'scans and range deletes see only user records',
  },
  {
    id: 'install a record without its due row',
    area: 'data store',
    file: 'src/storage/raft-snapshots/range-changer.ts',
    before: "if (dueMs !== undefined) this.#put('expiry', engineKey(expiryRowKey(dueMs, key)), EMPTY_BYTES)",
    after: '',
    breaks: 'the index by time never lacks a record that is to go',
  },
]

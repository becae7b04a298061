/** Mutants of the extended commands. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const EXTENDED_MUTANTS: readonly Mutant[] = [
  {
    id: 'apply an extended command without its flag',
    area: 'machine',
    file: 'src/machine/kv/command.ts',
    before: 'needsExtendedFlag(command) === hasExtendedFlag(bytes)',
    after: 'bytes.length > 0',
    breaks: 'all releases agree on which commands are malformed',
  },
  {
    id: 'leave the extended flag off a large batch',
    area: 'machine',
    file: 'src/machine/kv/extended-commands.ts',
    before: 'return operations.length > LIMITS.batchOpsMax',
    after: 'return operations.length > LIMITS.atomicBatchOpsMax',
    breaks: 'an older replica never skips a batch that others apply',
  },
  {
    id: 'commit an atomic batch with a failed increment',
    area: 'machine',
    file: 'src/machine/kv/operation-table.ts',
    before: " || operation.kind === 'increment'",
    after: '',
    breaks: 'an atomic batch applies completely or not at all',
  },
  {
    id: 'drop the TTL on increment',
    area: 'machine',
    file: 'src/machine/kv/record-writer.ts',
    before: 'record?.dueMs, ttlSeconds',
    after: 'undefined, ttlSeconds',
    breaks: 'an increment keeps the expiry time',
  },
  {
    id: 'let an increment overflow',
    area: 'machine',
    file: 'src/base/increment.ts',
    before: 'Number.isSafeInteger(sum) && ',
    after: '',
    breaks: 'a counter remains a safe integer',
  },
  {
    id: 'omit increment results from the transaction record',
    area: 'machine',
    file: 'src/machine/kv/txn/participant.ts',
    before: 'known.results ?? []',
    after: '[]',
    breaks: 'a committed increment returns its sum after a lost reply',
  },
  {
    id: 'charge extended lock sets to the small budget',
    area: 'machine',
    file: 'src/machine/kv/txn/lock-table.ts',
    before: ' - largeBytes + ',
    after: ' + ',
    breaks: 'a large batch does not block unrelated transactions',
  },
]

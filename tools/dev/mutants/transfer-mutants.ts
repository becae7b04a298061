/** Mutants of the tools and feeds that copy data. */
import type { Mutant } from './mutant.ts'

export const TRANSFER_MUTANTS: readonly Mutant[] = [
  {
    id: 'write to the target unconditionally',
    area: 'transfer',
    file: 'tools/transfer/plan.ts',
    before: 'atRevision(target?.revision ?? 0)',
    after: "{ kind: 'none' } as const",
    breaks: 'a concurrent write in the target is never overwritten',
  },
  {
    id: 'claim keys that another client wrote',
    area: 'transfer',
    file: 'tools/transfer/migrate/key-ownership.ts',
    before: "record)) record.owner = 'other'",
    after: "record)) record.owner = 'migration'",
    breaks: 'the writes of clients that have moved survive',
  },
  {
    id: 'follow a replaced source',
    area: 'transfer',
    file: 'tools/transfer/engine.ts',
    before: 'const wasReplaced = isReplaced(before, now)',
    after: 'const wasReplaced = false',
    breaks: 'a transfer stops when its source is replaced',
  },
  {
    id: 'apply an unreported mass deletion',
    area: 'transfer',
    file: 'tools/transfer/engine.ts',
    before: 'if (this.allowsMassDelete) return missing',
    after: 'if (owned >= 0) return missing',
    breaks: 'mass deletion needs an explicit flag',
  },
  {
    id: 'repeat a revision floor',
    area: 'transfer',
    file: 'src/base/revision-floor.ts',
    before: 'return isClockPlausible ?',
    after: 'return byClock < 0 ?',
    breaks: 'fencing tokens increase across repeated restores',
  },
  {
    id: 'prune the backups of other clusters',
    area: 'transfer',
    file: 'tools/backup/retention.ts',
    before: ': sharesId(cluster, ids)',
    after: ': true',
    breaks: 'retention deletes only backups of the same cluster',
  },
  {
    id: 'advance a feed without an acknowledgement',
    area: 'feeds',
    file: 'src/transport/nats/publisher.ts',
    before: "typeof reply !== 'object' && isCaptured(subject)",
    after: "subject === ''",
    breaks: 'a stream receives every change',
  },
  {
    id: 'advance a feed over denied messages',
    area: 'feeds',
    file: 'src/transport/nats/publisher.ts',
    before: "if (reply === 'denied')",
    after: "if (subject === '')",
    breaks: 'a denied change is retried and reported',
  },
]

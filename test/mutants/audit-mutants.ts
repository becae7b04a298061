/** Mutants of the audit log of range deletes, queue purges and cluster changes. */
import type { Mutant } from './mutant.ts'

export const AUDIT_MUTANTS: readonly Mutant[] = [
  {
    id: 'date a delete by its last request',
    area: 'audit',
    file: 'src/features/audit/store/entry.ts',
    before: '    ...earlier,\n',
    after: '    ...later,\n',
    breaks: 'the start time of an audit record precedes every effect',
  },
  {
    id: 'audit an unknown outcome as no effect',
    area: 'audit',
    file: 'src/features/audit/store/deletion.ts',
    before: "reply.error.outcome === 'none' ? 0 : undefined",
    after: '0',
    breaks: 'a delete that may have removed keys is recorded',
  },
  {
    id: 'evict part of an audit record',
    area: 'audit',
    file: 'src/features/audit/store/table.ts',
    before: 'of record.entries) this',
    after: 'of record.entries.slice(0, 1)) this',
    breaks: 'eviction never moves the start time of a record forward',
  },
  {
    id: 'evict audit records by age alone',
    area: 'audit',
    file: 'src/features/audit/store/eviction.ts',
    before: 'const name = classOf(item)',
    after: "const name = ''",
    breaks: 'routine deletes do not displace larger ones or those of other tokens',
  },
  {
    id: 'give up saving the audit log',
    area: 'audit',
    file: 'src/features/audit/store/audit-log.ts',
    before: 'this.#hasSaveFailed = true',
    after: 'this.#saved = sequence',
    breaks: 'audit records are saved once the disk has room',
  },
  {
    id: 'date a restore by its last report',
    area: 'audit',
    file: 'src/features/audit/store/table.ts',
    before: 'table.get(id)?.startedMs ?? ',
    after: '',
    breaks: 'the start time of a restore precedes every effect',
  },
  {
    id: 'save the audit log only for deletes',
    area: 'audit',
    file: 'src/features/audit/store/audit-log.ts',
    before: '[versions, changes?.map(({ id }) => id)]',
    after: '[versions, changes?.slice(0, 0)]',
    breaks: 'a cluster change outlives the store that took it',
  },
  {
    id: 'log the range of a delete',
    area: 'audit',
    file: 'src/features/audit/store/recorder.ts',
    before: '{ kind, startedAt,',
    after: '{ start: entry.start, kind, startedAt,',
    breaks: 'keys are never logged',
  },
]

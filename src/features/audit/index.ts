/**
 * The audit log of range deletes, queue purges and changes of the whole cluster. Their records must outlive the client,
 * the gateway and the store that served them.
 *
 * The leader records a delete before it proposes it, and adds the count when it replies. This covers clients of every
 * release, and a client that dies halfway. A cluster change, such as a new setting, is an event that its process has
 * emitted (`base/cluster-changes.ts`): a store records its own, and a storeless gateway sends them to the stores
 * (`job.ts`). Anti-entropy then copies both kinds to every store, and each saves its copy.
 *
 * Invariants:
 * - No request waits for the audit log.
 * - Only its creator changes the entry of a delete, so copies merge by keeping the highest version.
 * - A cluster change is immutable and keeps the id of its event, by which lists show it once.
 *
 * A failed write of the file is retried while the entries are served from memory, and the other stores replace a lost
 * copy.
 *
 * The log is kept outside Raft, so it needs no quorum, placement driver or cluster format. docs/internals/audit-log.md
 * has the rules of grouping, the schedule of the exchanges and the files.
 */

export { ChangeReporter } from './job.ts'
export { AuditLog } from './store/audit-log.ts'

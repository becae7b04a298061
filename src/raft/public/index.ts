/**
 * `flotilla/raft`: the Raft core, for programs with their own storage, transport and state machine. It performs no I/O and
 * has no timers. See docs/guides/raft.md.
 */
export type { Entry, HardState, MembershipState, Message, ReadState, Role, SnapshotMeta, StableLog } from '../types.ts'
export { type Proposal, Raft, type RaftConfig, type Ready } from './raft.ts'

/** The messages of `flotilla store compact`. */
import { choice, count, flag, orNull, record, text } from '../encoding/fields.ts'
import { type MessageOf, reply, request } from './declare.ts'

const COMPACTION = reply('compact-store', {
  code: 27,
  fields: record({
    state: choice(['idle', 'running', 'finished', 'incomplete']),
    startedAtMs: orNull(count),
    /** The size of the log and of the user data in the engine's tables: at the start, and now. */
    bytesBefore: orNull(count),
    bytes: count,
    /** Why it is incomplete. */
    reason: orNull(text),
  }),
})
export type CompactStoreReply = MessageOf<typeof COMPACTION>

/** Returns the store's latest compaction. With `starts`, first starts one unless one is running. */
export const COMPACT_STORE = request('compact-store', {
  code: 40,
  target: 'service',
  fields: record({ starts: flag }),
  replies: [COMPACTION],
})

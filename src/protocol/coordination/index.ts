/** The lock and queue protocol, which clients, gateways and stores share. It uses only web-standard APIs. */
export { decodeLock, encodeLock, lockHeld, shownKey, TICKET_PREFIX } from './lock-value.ts'
export { isTransient, longPoll, POLL_MS } from './long-poll.ts'
export {
  type Arguments,
  abandonOf,
  type DeliveredJob,
  isQuery,
  isWaiting,
  type Operation,
  type OperationName,
  type Results,
  routingKeyOf,
  TAKE_JOBS_MAX,
  type WaitingName,
} from './operations.ts'
export {
  backoffMs,
  decodeReceipt,
  encodeJobState,
  type JobState,
  numberIn,
  padded,
  QueueLayout,
  safeCounter,
} from './queue-layout.ts'

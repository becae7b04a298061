/** The lock and queue protocol, which clients, gateways and stores share. It uses only web-standard APIs. */
export { cutError, defaultsFit, encodeDetails, escapedBytes, type JobDetails } from './job-details.ts'
export { decodeLock, encodeLock, lockHeld, shownKey, TICKET_PREFIX } from './lock-value.ts'
export { isTransient, longPoll, POLL_MS } from './long-poll.ts'
export {
  type Arguments,
  abandonOf,
  type DeliveredJob,
  type DescribedJob,
  type EncodedValue,
  hasValue,
  isQuery,
  isWaiting,
  JOB_STATES,
  type JobStateName,
  type ListedJob,
  type ListedQueue,
  type ListedSchedule,
  type Operation,
  type OperationName,
  type QueryName,
  type Results,
  routingKeyOf,
  TAKE_JOBS_MAX,
  targetFieldOf,
  type WaitingName,
} from './operations.ts'
export {
  backoffMs,
  decodeReceipt,
  encodeJobState,
  idIn,
  isPause,
  type JobState,
  numberIn,
  padded,
  QUEUE_CATALOG,
  QueueLayout,
  safeCounter,
} from './queue-layout.ts'

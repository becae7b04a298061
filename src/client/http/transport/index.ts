/** The HTTP transport that the SDK and the CLI share. It uses only web-standard APIs. */
export { lacksRoute } from './attribution.ts'
export type { BoundCluster } from './cluster-binding.ts'
export { fetchWire } from './fetch-wire.ts'
export {
  collectResponse,
  type FailedAttempt,
  GRACE_MS,
  type HttpRequest,
  HttpResponse,
  isBodyRejection,
  isRouteRejection,
  isUnavailable,
  NoResponseError,
  type PreparedAttempt,
  RESEND_MS_MIN,
  StreamRejectedError,
  type Verdict,
  verdictOf,
} from './messages.ts'
export { backoffMs, OVERLOADED_STATUS, sendWithBackoff } from './overload.ts'
export { inBackground, type Timers, webTimers } from './timers.ts'
export { HttpTransport, type ServerEvent } from './transport.ts'
export {
  type HttpWire,
  isHandshakeFailure,
  isSendableToken,
  WireError,
  type WireRequest,
  type WireResponse,
} from './wire.ts'

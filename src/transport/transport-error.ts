/** A failure to open a transport or discover a cluster. The message includes a hint and never contains secrets. */
export type TransportErrorCode =
  /** A cluster id or an address that cannot be part of a subject. */
  | 'BAD_ID'
  /** The broker rejected the credentials. */
  | 'AUTH_FAILED'
  /** Invalid options, such as a malformed seed or an unreadable file. */
  | 'BAD_OPTIONS'
  /** TLS negotiation failed. */
  | 'TLS_FAILED'
  /** No broker is reachable. */
  | 'NO_BROKER'
  /** The broker is reachable, but no store responded. */
  | 'NO_CLUSTER'
  /** Several clusters responded, and no cluster id was given. */
  | 'SEVERAL_CLUSTERS'

export class TransportError extends Error {
  override readonly name = 'TransportError'
  readonly code: TransportErrorCode

  constructor(code: TransportErrorCode, message: string) {
    super(message)
    this.code = code
  }
}

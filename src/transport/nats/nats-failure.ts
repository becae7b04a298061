/** Translates connection errors into messages with a hint for the operator. Never includes secrets. */
import { ErrorCode, NatsError } from 'nats'
import { isError } from '../../base/index.ts'
import { TransportError } from '../transport-error.ts'

/** Returns a TransportError if the configuration must change, and a message for a transient failure. */
export function explainNatsError(error: unknown): TransportError | string {
  if (error instanceof TransportError) return error
  if (error instanceof NatsError) return explainCode(error)
  if (!isError(error)) return 'the connection ended'
  const { code = '' } = error as NodeJS.ErrnoException
  return isTlsError(code) ? tlsFailed(error.message) : (SYSTEM_ERRORS[code] ?? error.message)
}

/** Messages for socket errors. */
const SYSTEM_ERRORS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused; start a NATS server, or correct the address',
  ENOTFOUND: 'host not found; correct the address',
  EAI_AGAIN: 'the DNS lookup failed',
  EHOSTUNREACH: 'the host is unreachable',
  ENETUNREACH: 'the network is unreachable',
  ETIMEDOUT: 'the connection timed out',
  ECONNRESET: 'the server reset the connection',
  EPIPE: 'the server reset the connection',
}

function explainCode(error: NatsError): TransportError | string {
  switch (error.code) {
    case ErrorCode.AuthorizationViolation:
    case ErrorCode.AuthenticationExpired:
    case ErrorCode.AuthenticationTimeout:
    case ErrorCode.AccountExpired:
    case ErrorCode.BadAuthentication:
    case ErrorCode.BadCreds:
      return new TransportError(
        'AUTH_FAILED',
        `the broker refuses our credentials (${error.code}): set transport.user and transport.password, transport.token, ` +
          'transport.nkey or transport.creds to what it expects',
      )
    // The socket is already connected when the client gets it, so this code means a close without an error.
    case ErrorCode.ConnectionRefused:
      return 'the server closed the connection'
    case ErrorCode.ConnectionTimeout:
    case ErrorCode.Timeout:
      return 'the connection timed out'
    case ErrorCode.MaxPayloadExceeded:
      return 'the broker’s max_payload was reduced below the frame size; the next connection uses the new limit'
    case ErrorCode.PermissionsViolation:
      return `${error.message}: allow publish and subscribe on flotilla.>`
    default:
      return `${error.message} (${error.code})`
  }
}

/**
 * A server rejects a client certificate only after the handshake, by closing the connection, sometimes without a
 * reason.
 */
export function certificateRejected(hasCertificate: boolean, reason: string): TransportError {
  const description = hasCertificate
    ? 'the broker rejected the client certificate'
    : 'the broker requires a client certificate'
  const hint =
    'set transport.tls.certFile and keyFile (in a client, tls.certFile and keyFile) to a certificate signed by a CA that the broker trusts'
  return new TransportError('TLS_FAILED', `no encrypted connection to the broker: ${description} (${reason}); ${hint}`)
}

function tlsFailed(reason: string): TransportError {
  return new TransportError(
    'TLS_FAILED',
    `no encrypted connection to the broker: ${reason}; see transport.tls (in a client, tls.ca and the other tls options)`,
  )
}

function isTlsError(code: string): boolean {
  return /^(ERR_TLS|ERR_SSL|ERR_OSSL|CERT_|UNABLE_TO_|SELF_SIGNED|DEPTH_ZERO|EPROTO)/.test(code)
}

/**
 * One attempt to connect to and authenticate with a NATS server. It has a timeout and releases its socket when aborted.
 */
import { NatsError } from 'nats'
import type { Clock } from '../../base/index.ts'
import { type Client, connectClient } from './client-connection.ts'
import { certificateRejected } from './nats-failure.ts'
import type { BrokerConnectionOptions } from './nats-options.ts'
import { type OpenSocket, openSocket } from './open-socket.ts'
import type { BrokerServer } from './server-list.ts'

export interface NatsSession {
  readonly client: Client
  readonly server: BrokerServer
  /** Whether the servers that this one advertises can be trusted. */
  readonly mayIntroduce: boolean
  /** Whether the server accepts clients that have neither credentials nor a certificate. */
  readonly allowsAnonymous: boolean
}

/** Covers the DNS lookup, the handshake and authentication. */
const CONNECT_TIMEOUT_MS = 5_000
/** The connection is closed after two unanswered pings. */
const PING_INTERVAL_MS = 5_000
const PINGS_OUT_MAX = 2

/** Rejects with an error for `explainNatsError`. */
export async function openSession(
  server: BrokerServer,
  options: BrokerConnectionOptions,
  clock: Clock,
  signal: AbortSignal,
): Promise<NatsSession> {
  const deadline = new AbortController()
  const timer = clock.after(CONNECT_TIMEOUT_MS, () => deadline.abort(new Error('the connection timed out')))
  const until = AbortSignal.any([signal, deadline.signal])
  try {
    // Read credentials first: nothing may be awaited between receiving INFO and attaching the client.
    const authenticator = await options.readAuthenticator()
    const opened = await openSocket(server, options.tls, options.random, until)
    const abort = (): void => {
      opened.socket.destroy()
    }
    until.addEventListener('abort', abort)
    try {
      const client = await connectClient(opened, {
        name: options.name,
        authenticator,
        pingIntervalMs: PING_INTERVAL_MS,
        pingsOutMax: PINGS_OUT_MAX,
        timeoutMs: CONNECT_TIMEOUT_MS,
      })
      const { auth_required, tls_required, tls_verify } = opened.info
      // A server whose only account is the system account claims to require credentials, but accepts clients without.
      const needsCredentials = auth_required === true && authenticator !== undefined
      const allowsAnonymous = !needsCredentials && !(tls_required === true && tls_verify === true)
      return { client, server, mayIntroduce: !opened.isGreetingUntrusted, allowsAnonymous }
    } catch (error) {
      throw until.aborted ? until.reason : explainEnd(error, opened, options)
    } finally {
      until.removeEventListener('abort', abort)
    }
  } finally {
    timer.cancel()
  }
}

/** In TLS 1.3, the server rejects a client certificate after the handshake, when the client first writes. */
function explainEnd(error: unknown, { isEncrypted, info }: OpenSocket, { tls }: BrokerConnectionOptions): unknown {
  const isAnswer = error instanceof NatsError && error.code !== 'CONNECTION_REFUSED'
  if (!isEncrypted || info.tls_verify !== true || isAnswer) return error
  const hasCertificate = tls?.cert !== undefined || tls?.certFile !== undefined
  const { reason } = (error ?? {}) as { readonly reason?: unknown }
  return certificateRejected(hasCertificate, typeof reason === 'string' ? reason : 'the server closed the connection')
}

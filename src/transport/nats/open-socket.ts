/**
 * Connects to a NATS server, reads its INFO line and negotiates TLS. The `nats` client is not used for this: it
 * verifies the certificate of an IP address against `localhost`, and leaks the socket if the server never sends INFO.
 * Here the certificate must match the dialled address, and an abort closes the socket.
 */
import { lookup as lookupHost } from 'node:dns'
import { readFile } from 'node:fs/promises'
import { connect, isIP, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import type { ServerInfo, TlsOptions } from 'nats'
import type { Random } from '../../base/index.ts'
import { TransportError } from '../transport-error.ts'
import type { BrokerServer } from './server-list.ts'

export type NatsTls = TlsOptions & { readonly rejectUnauthorized?: boolean }

export interface OpenSocket {
  readonly socket: Socket
  readonly isEncrypted: boolean
  /** The server's first bytes, to be replayed to the client. */
  readonly greeting: Uint8Array
  readonly info: Partial<ServerInfo>
  /** Whether INFO could have been altered in transit to advertise a server with a publicly trusted certificate. */
  readonly isGreetingUntrusted: boolean
}

/** An INFO line has a few hundred bytes, or more if it lists cluster members. */
const GREETING_BYTES_MAX = 64 * 1024

/**
 * `tls: null` disables TLS; undefined uses it if offered. Rejects with TransportError `TLS_FAILED`, a system error or
 * the abort reason.
 */
export async function openSocket(
  server: BrokerServer,
  tls: NatsTls | null | undefined,
  random: Random | undefined,
  signal: AbortSignal,
): Promise<OpenSocket> {
  // Read the files for each connection, because certificates may be rotated.
  const options = await readTlsOptions(tls ?? {})
  signal.throwIfAborted()
  const sockets = [connect({ host: server.host, port: server.port, noDelay: true, lookup: lookupIn(random) })]
  const abort = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  signal.addEventListener('abort', abort)
  const encrypt = async (socket: Socket): Promise<Socket> => {
    const encrypted = connectTls({ ...nameOf(server), ...options, socket })
    sockets.unshift(encrypted)
    return await during(encrypted, (done) => encrypted.once('secureConnect', () => done(encrypted)))
  }
  try {
    const [plain] = sockets as [Socket]
    await during<void>(plain, (done) => plain.once('connect', done))
    const isTlsFirst = tls?.handshakeFirst === true
    const first = isTlsFirst ? await encrypt(plain) : plain
    const { bytes, line, info } = await readGreeting(first)
    if (isTlsFirst) return { socket: first, isEncrypted: true, greeting: bytes, info, isGreetingUntrusted: false }
    if (!wantsEncryption(server, tls, info)) {
      return { socket: plain, isEncrypted: false, greeting: bytes, info, isGreetingUntrusted: false }
    }
    // Discard unauthenticated bytes that followed the INFO line.
    const isGreetingUntrusted = options.ca === undefined
    return { socket: await encrypt(plain), isEncrypted: true, greeting: line, info, isGreetingUntrusted }
  } catch (error) {
    abort()
    throw signal.aborted ? signal.reason : error
  } finally {
    signal.removeEventListener('abort', abort)
  }
}

/** The name to verify the certificate against. SNI permits host names but not IP addresses. */
function nameOf({ host }: BrokerServer): ConnectionOptions {
  return { host, rejectUnauthorized: true, ...(isIP(host) === 0 ? { servername: host.replace(/\.$/, '') } : {}) }
}

function wantsEncryption(server: BrokerServer, tls: NatsTls | null | undefined, info: Partial<ServerInfo>): boolean {
  const isOffered = info.tls_required === true || info.tls_available === true
  if (!isOffered && (server.isEncrypted || (tls !== undefined && tls !== null))) {
    const source = server.isEncrypted ? 'tls://' : 'transport.tls'
    throw new TransportError('TLS_FAILED', `the broker does not offer TLS, but ${source} requires it`)
  }
  if (info.tls_required === true && tls === null) {
    throw new TransportError('TLS_FAILED', 'the broker requires TLS, but transport.tls: null disables it')
  }
  return isOffered && tls !== null
}

async function readTlsOptions(tls: NatsTls): Promise<ConnectionOptions> {
  const { handshakeFirst: _, certFile, keyFile, caFile, ...options } = tls
  const [cert, key, ca] = await Promise.all([
    readPem('certFile', certFile),
    readPem('keyFile', keyFile),
    readPem('caFile', caFile),
  ])
  return {
    ...options,
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...(ca === undefined ? {} : { ca }),
  }
}

async function readPem(name: string, file: string | undefined): Promise<string | undefined> {
  if (file === undefined) return undefined
  return await readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
    throw new TransportError('TLS_FAILED', `transport.tls.${name} cannot be read: ${error.code ?? error.message}`)
  })
}

/** Uses the system resolver and rotates the addresses randomly, to spread connections. */
function lookupIn(random: Random | undefined): typeof lookupHost | undefined {
  if (random === undefined) return undefined
  const lookup = (
    host: string,
    options: object,
    done: (error: unknown, found: unknown, family?: number) => void,
  ): void =>
    lookupHost(host, options, (error, found: unknown, family) => {
      if (Array.isArray(found) && found.length > 1) found.push(...found.splice(0, random.below(found.length)))
      done(error, found, family)
    })
  return lookup as typeof lookupHost
}

interface Greeting {
  readonly bytes: Uint8Array
  /** The INFO line alone. */
  readonly line: Uint8Array
  readonly info: Partial<ServerInfo>
}

function readGreeting(socket: Socket): Promise<Greeting> {
  let bytes = Buffer.alloc(0)
  let onData: (chunk: Buffer) => void = () => {}
  const greeting = during<Greeting>(socket, (done, fail) => {
    onData = (chunk) => {
      bytes = Buffer.concat([bytes, chunk])
      const end = bytes.indexOf('\r\n')
      if (end < 0 && bytes.length < GREETING_BYTES_MAX) return
      // Pause until the next listener is attached.
      socket.pause()
      const info = end < 0 ? undefined : readInfo(bytes.toString('utf8', 0, end))
      if (info === undefined) fail(new Error('the endpoint is not a NATS server'))
      else done({ bytes, line: bytes.subarray(0, end + 2), info })
    }
    socket.on('data', onData)
  })
  return greeting.finally(() => socket.off('data', onData))
}

function readInfo(line: string): Partial<ServerInfo> | undefined {
  try {
    const info: unknown = JSON.parse(/^INFO\s(.*)$/i.exec(line)?.[1] ?? '')
    return typeof info === 'object' && info !== null ? info : undefined
  } catch {
    // Not a NATS server.
    return undefined
  }
}

/** Resolves with the result of `begin`, or rejects if `socket` fails or closes first. */
function during<T>(
  socket: Socket,
  begin: (done: (value: T) => void, fail: (error: Error) => void) => void,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    // Never removed, because an unhandled error event would terminate the process.
    socket.on('error', reject)
    socket.once('close', () => reject(new Error('the server closed the connection during the handshake')))
    begin(resolve, reject)
  })
}

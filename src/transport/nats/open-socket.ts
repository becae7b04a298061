/**
 * Opens a connection to one NATS server as far as its greeting, encrypted where that is wanted: the part that we do ourselves and not the `nats` client. The client judges
 * the certificate of an IP address as if it were that of `localhost`, and forgets the socket of a server that accepts connections and says nothing. Here the certificate has to name
 * the address that was dialled, and a caller that gives up takes the socket along. Sends nothing but the handshake.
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
  /** What the server said first, for the code that speaks with it next. */
  readonly greeting: Uint8Array
  readonly info: Partial<ServerInfo>
  /** Whether somebody on the way can have changed what it says of other servers, and have a certificate for them that we would accept. */
  readonly isGreetingDoubtful: boolean
}

const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1024)
/** `INFO` lines are some hundred bytes, more where a cluster names its members. */
const GREETING_BYTES_MAX = 64 * 1024

/** `tls`: null refuses encryption, undefined takes it where it is offered. Rejects with TransportError `TLS_FAILED`, or with what the system says; after an abort with its reason. */
export async function openSocket(
  server: BrokerServer,
  tls: NatsTls | null | undefined,
  random: Random | undefined,
  signal: AbortSignal,
): Promise<OpenSocket> {
  // Certificates are renewed by their owners, so their files are read each time.
  const options = await readTlsOptions(tls ?? {})
  signal.throwIfAborted()
  const sockets = [connectPlain(server, random)]
  const giveUp = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  signal.addEventListener('abort', giveUp)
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
    if (isTlsFirst) return { socket: first, isEncrypted: true, greeting: bytes, info, isGreetingDoubtful: false }
    if (!wantsEncryption(server, tls, info)) {
      return { socket: plain, isEncrypted: false, greeting: bytes, info, isGreetingDoubtful: false }
    }
    // What came behind the greeting was said by nobody we know.
    const isGreetingDoubtful = options.ca === undefined
    return { socket: await encrypt(plain), isEncrypted: true, greeting: line, info, isGreetingDoubtful }
  } catch (error) {
    giveUp()
    throw signal.aborted ? signal.reason : error
  } finally {
    signal.removeEventListener('abort', giveUp)
  }
}

/**
 * Node takes 64 KiB of memory for each read and gives most of it back at once, which costs the allocator more than a copy. Here all reads share one
 * buffer, and what came is copied out of it.
 */
function connectPlain({ host, port }: BrokerServer, random: Random | undefined): Socket {
  const onread = {
    buffer: READ_BUFFER,
    callback: (count: number, buffer: Uint8Array): boolean => {
      const bytes = Buffer.allocUnsafe(count)
      bytes.set(buffer.subarray(0, count))
      socket.emit('data', bytes)
      return true
    },
  }
  const socket: Socket = connect({ host, port, noDelay: true, lookup: lookupIn(random), onread })
  return socket
}

/** By what a certificate is judged. Names are also told to the server, which may have several certificates; addresses may not be. */
function nameOf({ host }: BrokerServer): ConnectionOptions {
  return { host, rejectUnauthorized: true, ...(isIP(host) === 0 ? { servername: host.replace(/\.$/, '') } : {}) }
}

function wantsEncryption(server: BrokerServer, tls: NatsTls | null | undefined, info: Partial<ServerInfo>): boolean {
  const isOffered = info.tls_required === true || info.tls_available === true
  if (!isOffered && (server.isEncrypted || (tls !== undefined && tls !== null))) {
    const who = server.isEncrypted ? 'tls://' : 'transport.tls'
    throw new TransportError('TLS_FAILED', `the broker offers no encryption, and ${who} insists on it`)
  }
  if (info.tls_required === true && tls === null) {
    throw new TransportError('TLS_FAILED', 'the broker insists on encryption, and transport.tls: null refuses it')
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

/** Names are asked of the system, as everybody else does. Of several addresses any will do, so that not everybody takes the first. */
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
  /** The first line of them. */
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
      // Nothing may arrive before somebody listens again.
      socket.pause()
      const info = end < 0 ? undefined : readInfo(bytes.toString('utf8', 0, end))
      if (info === undefined) fail(new Error('what answers there is no NATS server'))
      else done({ bytes, line: bytes.subarray(0, end + 2), info })
    }
    socket.on('data', onData)
  })
  return greeting.finally(() => socket.off('data', onData))
}

function readInfo(line: string): Partial<ServerInfo> | undefined {
  try {
    const info: unknown = JSON.parse(/^INFO\s+(.*)$/i.exec(line)?.[1] ?? '')
    return typeof info === 'object' && info !== null ? info : undefined
  } catch {
    // Another kind of server.
    return undefined
  }
}

/** What `begin` waits for, unless `socket` fails or ends first. */
function during<T>(
  socket: Socket,
  begin: (done: (value: T) => void, fail: (error: Error) => void) => void,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    // It stays: an error that nobody listens to would end the process.
    socket.on('error', reject)
    socket.once('close', () => reject(new Error('it ends the connection without a word')))
    begin(resolve, reject)
  })
}

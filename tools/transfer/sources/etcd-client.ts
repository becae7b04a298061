/** Requests to etcd's JSON gateway, in which bytes are base64, 64-bit numbers are strings and zeros are omitted. */
import { Agent, type IncomingMessage, request } from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import { createInterface } from 'node:readline'
import { text as readText } from 'node:stream/consumers'
import { CliError, EXIT, printable } from '../../cli/index.ts'
import type { SourceTls } from '../source.ts'

export interface EtcdAccess {
  /** `http://host:port` or `https://host:port`. */
  readonly origin: string
  readonly user: string
  readonly password: string
  readonly tls: SourceTls
}

const TIMEOUT_MS = 10_000
const AUTHENTICATE = '/v3/auth/authenticate'

export class EtcdClient {
  readonly #access: EtcdAccess
  readonly #agent: Agent
  #token: string | undefined

  constructor(access: EtcdAccess) {
    this.#access = access
    const pool = { keepAlive: true }
    this.#agent = access.origin.startsWith('https:') ? new TlsAgent({ ...pool, ...access.tls }) : new Agent(pool)
  }

  async call<Response>(path: string, body: object): Promise<Response> {
    const { user: name, password } = this.#access
    const hadToken = this.#token !== undefined
    if (!hadToken && name !== '' && path !== AUTHENTICATE)
      this.#token = (await this.call<{ readonly token: string }>(AUTHENTICATE, { name, password })).token
    const response = await this.#send(path, body)
    const text = await readText(response).catch((error: Error) => Promise.reject(this.#unreachable(error)))
    const document = parse(text)
    if (response.statusCode === 200 && document?.header !== undefined) return document as Response
    if (!hadToken) throw rejection(response.statusCode ?? 0, document?.message, text)
    // Tokens expire, and a change of users or roles invalidates them.
    this.#token = undefined
    return await this.call(path, body)
  }

  /** Yields the messages of a streaming call, using the token of the latest `call`. */
  async *stream<Message>(path: string, body: object): AsyncGenerator<Message> {
    const response = await this.#send(path, body)
    response.setTimeout(0)
    try {
      for await (const line of createInterface({ input: response })) if (line !== '') yield JSON.parse(line)
    } finally {
      response.destroy()
    }
  }

  close(): void {
    this.#agent.destroy()
  }

  #send(path: string, body: object): Promise<IncomingMessage> {
    const headers = {
      'Content-Type': 'application/json',
      // Without this, a watch on a partitioned member stalls without an error.
      'Grpc-Metadata-Hasleader': 'true',
      ...(this.#token === undefined ? {} : { Authorization: this.#token }),
    }
    return new Promise((resolve, reject) => {
      const options = { method: 'POST', headers, agent: this.#agent, timeout: TIMEOUT_MS }
      const outgoing = request(new URL(path, this.#access.origin), options, resolve)
      outgoing.on('timeout', () => outgoing.destroy(new Error('timed out')))
      outgoing.on('error', (error) => reject(this.#unreachable(error)))
      outgoing.end(JSON.stringify(body))
    })
  }

  #unreachable({ message }: Error): CliError {
    return new CliError(EXIT.unavailable, 'UNAVAILABLE', `cannot reach etcd at ${this.#access.origin} (${message})`)
  }
}

function parse(text: string): { readonly header?: object; readonly message?: string } | undefined {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function rejection(status: number, message: string | undefined, text: string): CliError {
  if (typeof message === 'string') {
    const exitCode = status >= 500 || status === 429 ? EXIT.unavailable : EXIT.failed
    return new CliError(exitCode, 'UNAVAILABLE', `etcd rejected the request: ${printable(message)}`)
  }
  // etcd sends this error as plain text.
  if (text.includes('CommonName'))
    return new CliError(
      EXIT.failed,
      'UNAUTHENTICATED',
      "with authentication enabled, etcd's JSON gateway rejects client certificates that have a Common Name (CN)",
      ['flotilla migrate etcd https://USER:PASSWORD@HOST:2379 --source-cert FILE --source-key FILE'],
      'use a client certificate without a CN (openssl req -subj /O=migration), and give the user in the URL',
    )
  const reason = `the server responded with status ${status}; it must be etcd 3.4 or later, with its JSON gateway enabled`
  return new CliError(EXIT.failed, 'UNAVAILABLE', reason)
}

/**
 * Requests to gateways. Several endpoints may be named. Reads go on to the next when one fails or keeps silent; writes are sent to one that has just answered
 * something, and once, because it may have done them. What a gateway answers with is a value; what went wrong is a CliError.
 */
import { IncomingMessage } from 'node:http'
import { Alternatives, type Clock, present, type Tried } from '../../src/base/index.ts'
import { CliError, EXIT, errorOfProblem, lookAfter, type Problem, unknownOutcome } from './cli-error.ts'
import { type ClientTls, type Endpoint, openEvent, Wire } from './wire.ts'

export interface ClientRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE' | 'PATCH'
  /** Sent as it is. */
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
  /** It may be done twice, whatever its method is. */
  readonly isHarmless?: boolean
  /** Beyond the time-out of every request: what the gateway was asked to wait. */
  readonly extraMs?: number
  /** On the client's clock: it gives up then, however long requests may take. */
  readonly untilMs?: number | undefined
  /** Ends an answer that goes on. */
  readonly signal?: AbortSignal
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly body: Buffer
}

export interface HttpClientOptions {
  readonly endpoints: readonly Endpoint[]
  readonly token: string | undefined
  readonly timeoutMs: number
  readonly clock: Clock
  readonly tls?: ClientTls
}

/** The gateway is told the time-out and answers by then, and its answer says what became of a write; so it gets a little longer. */
const GRACE_MS = 500
/** The longest that a gateway can be told. */
const GATEWAY_TIMEOUT_MS_MAX = 60_000

/** Without an answer of its own: a proxy, or a gateway that cannot reach the others. Another one may do better. */
const ELSEWHERE: ReadonlySet<number> = new Set([429, 502, 503, 504])

type Attempt =
  | { readonly kind: 'answered'; readonly answer: Answer }
  /** Nothing left this process. */
  | { readonly kind: 'unreachable'; readonly reason: string }
  | { readonly kind: 'broken'; readonly reason: string }
  | { readonly kind: 'timeout' }

export class HttpClient {
  readonly #options: HttpClientOptions
  readonly #wire: Wire
  readonly #alternatives: Alternatives

  constructor(options: HttpClientOptions) {
    this.#options = options
    this.#wire = new Wire(options.tls ?? {})
    this.#alternatives = new Alternatives(options.endpoints.length, options.clock)
  }

  /** Answers with a success; every other status, and no answer at all, rejects with CliError. */
  async send(request: ClientRequest): Promise<Answer> {
    const { untilMs = Number.POSITIVE_INFINITY, extraMs = 0 } = request
    const deadlineMs = Math.min(this.#options.clock.nowMs() + this.#options.timeoutMs + extraMs, untilMs)
    if (request.method === 'GET' || request.isHarmless === true || isTrial(request))
      return await this.#read(request, deadlineMs)
    return await this.#write(request, deadlineMs)
  }

  async #read(request: ClientRequest, deadlineMs: number): Promise<Answer> {
    const tried = await this.#askAll(request, deadlineMs)
    // Where nobody does better, what one has said is more than silence.
    const answered = tried.findLast(({ result }) => result.kind === 'answered')
    if (answered?.result.kind === 'answered')
      return succeeded(answered.result.answer, this.#endpoint(answered.index), request.path)
    throw this.#nobodyAnswers(tried)
  }

  async #write(request: ClientRequest, deadlineMs: number): Promise<Answer> {
    const failures: Tried<Attempt>[] = []
    while (failures.length < this.#options.endpoints.length) {
      // One that hangs would take the write, and nobody could say what became of it.
      if (!this.#alternatives.isTrusted) {
        const tried = await this.#askAll({ method: 'GET', path: '/readyz' }, deadlineMs)
        const awake = tried.findLast(({ result }) => result.kind === 'answered')
        if (awake === undefined) throw this.#nobodyAnswers(tried)
        this.#alternatives.trust(awake.index)
      }
      const index = this.#alternatives.preferred
      const attempt = await this.#attempt(this.#endpoint(index), request, deadlineMs)
      if (attempt.kind === 'answered') {
        this.#alternatives.trust(index)
        return succeeded(attempt.answer, this.#endpoint(index), request.path)
      }
      this.#alternatives.doubt()
      if (attempt.kind !== 'unreachable') throw interrupted(this.#endpoint(index), attempt, request.path)
      failures.push({ index, result: attempt })
    }
    throw this.#nobodyAnswers(failures)
  }

  #askAll(request: ClientRequest, deadlineMs: number): Promise<readonly Tried<Attempt>[]> {
    return this.#alternatives.ask(
      this.#options.timeoutMs,
      (index, signal) => this.#attempt(this.#endpoint(index), request, deadlineMs, signal),
      (attempt) => attempt.kind === 'answered' && !ELSEWHERE.has(attempt.answer.status),
    )
  }

  #nobodyAnswers(tried: readonly Tried<Attempt>[]): CliError {
    const names = tried.map(({ index }) => this.#endpoint(index).text)
    if (tried.every(({ result }) => result.kind === 'timeout')) {
      const sentence = `${names.join(' and ')} did not answer in time`
      return new CliError(EXIT.unavailable, 'TIMEOUT', sentence, ['flotilla status'])
    }
    const reasons = tried.map(({ result }, place) => `${names[place]} (${reasonOf(result)})`)
    return new CliError(EXIT.unavailable, 'UNAVAILABLE', `no gateway answers at ${reasons.join(', ')}`, [
      'flotilla demo                            start a cluster on this machine',
      'flotilla status -e http://HOST:PORT      ask a gateway elsewhere',
    ])
  }

  #endpoint(index: number): Endpoint {
    return present(this.#options.endpoints[index], `endpoint ${index}`)
  }

  /**
   * The lines of an answer that goes on, from the first gateway that gives one, until it ends or breaks off. Rejects with CliError when nobody answers, or
   * not with a success.
   */
  async *lines(request: ClientRequest): AsyncGenerator<string> {
    const incoming = await this.#firstStream(request)
    const { signal } = request
    const end = (): void => void incoming.destroy()
    if (signal?.aborted === true) end()
    else signal?.addEventListener('abort', end)
    let rest = ''
    try {
      for await (const chunk of incoming.setEncoding('utf8')) {
        const lines = (rest + String(chunk)).split('\n')
        rest = lines.pop() ?? ''
        yield* lines
      }
    } catch (error) {
      // The connection broke, which is one way for such an answer to end; a caller that wants more asks again.
      if (!(error instanceof Error && 'code' in error)) throw error
    } finally {
      signal?.removeEventListener('abort', end)
    }
  }

  async #firstStream(request: ClientRequest): Promise<IncomingMessage> {
    const tried = await this.#alternatives.ask(
      this.#options.timeoutMs,
      (index, signal) => this.#openStream(this.#endpoint(index), request, signal),
      (opened) => opened instanceof IncomingMessage && !ELSEWHERE.has(opened.statusCode ?? 0),
    )
    // Where nobody does better, what one has said is more than silence.
    const answered = tried.findLast(({ result }) => result instanceof IncomingMessage)
    for (const { result } of tried)
      if (result instanceof IncomingMessage && result !== answered?.result) result.destroy()
    const { index, result } = present(answered ?? tried.at(-1), 'what became of a request')
    if (!(result instanceof IncomingMessage)) throw this.#nobodyAnswers(tried as readonly Tried<Attempt>[])
    const status = result.statusCode ?? 0
    if (status >= 200 && status < 300) return result
    const chunks: Buffer[] = []
    for await (const chunk of result) chunks.push(chunk as Buffer)
    const answer = { status, headers: result.headers, body: Buffer.concat(chunks) }
    succeeded(answer, this.#endpoint(index), request.path)
    return result
  }

  /** The beginning of an answer, of which nobody knows the end. */
  #openStream(endpoint: Endpoint, request: ClientRequest, signal: AbortSignal): Promise<IncomingMessage | Attempt> {
    const { clock, token, timeoutMs } = this.#options
    const headers = { ...(token === undefined ? {} : { Authorization: `Bearer ${token}` }), ...request.headers }
    return new Promise((resolve) => {
      const { method, path } = request
      const outgoing = this.#wire.request(endpoint, { method, path, headers }, false)
      const giveUp = (): void => {
        resolve({ kind: 'timeout' })
        outgoing.destroy()
      }
      const timer = clock.after(timeoutMs, giveUp)
      signal.addEventListener('abort', giveUp)
      outgoing.on('error', (error) => resolve({ kind: 'broken', reason: describeFailure(error) }))
      outgoing.on('response', (incoming) => {
        timer.cancel()
        signal.removeEventListener('abort', giveUp)
        resolve(incoming)
      })
      outgoing.end()
    })
  }

  close(): void {
    this.#wire.close()
  }

  /** `signal`: another one has answered. */
  #attempt(endpoint: Endpoint, request: ClientRequest, deadlineMs: number, signal?: AbortSignal): Promise<Attempt> {
    const { clock, token } = this.#options
    const leftMs = Math.max(1, Math.ceil(deadlineMs - clock.nowMs()))
    const headers: Record<string, string | number> = {
      'Flotilla-Timeout-Ms': Math.min(leftMs, GATEWAY_TIMEOUT_MS_MAX),
      ...(token === undefined ? {} : { Authorization: `Bearer ${token}` }),
      ...(request.body === undefined ? {} : { 'Content-Length': request.body.length }),
      ...request.headers,
    }
    return new Promise((resolve) => {
      let isConnected = false
      const { method, path } = request
      const outgoing = this.#wire.request(endpoint, { method, path, headers, setHost: true }, true)
      const giveUp = (): void => {
        end(isConnected ? { kind: 'timeout' } : { kind: 'unreachable', reason: 'no connection in time' })
        outgoing.destroy()
      }
      const timer = clock.after(leftMs + GRACE_MS, giveUp)
      signal?.addEventListener('abort', giveUp)
      const end = (attempt: Attempt): void => {
        timer.cancel()
        signal?.removeEventListener('abort', giveUp)
        resolve(attempt)
      }
      outgoing.on('socket', (socket) => {
        isConnected = !socket.connecting
        // A kept connection never tells again, and would gather those who wait for it.
        if (isConnected) return
        socket.once(openEvent(endpoint), () => {
          isConnected = true
        })
      })
      outgoing.on('error', (error) => {
        const reason = describeFailure(error)
        end(isConnected ? { kind: 'broken', reason } : { kind: 'unreachable', reason })
      })
      outgoing.on('response', (incoming) => {
        const chunks: Buffer[] = []
        incoming.on('data', (chunk: Buffer) => chunks.push(chunk))
        incoming.on('error', (error) => end({ kind: 'broken', reason: describeFailure(error) }))
        incoming.on('end', () => {
          const status = incoming.statusCode ?? 0
          end({ kind: 'answered', answer: { status, headers: incoming.headers, body: Buffer.concat(chunks) } })
        })
      })
      outgoing.end(request.body)
    })
  }
}

function reasonOf(attempt: Attempt): string {
  return attempt.kind === 'unreachable' || attempt.kind === 'broken' ? attempt.reason : 'no answer in time'
}

/** It only asks what would be done. */
function isTrial({ path }: ClientRequest): boolean {
  return path.endsWith('?dry_run=true')
}

function succeeded(answer: Answer, endpoint: Endpoint, path: string): Answer {
  if (answer.status >= 200 && answer.status < 300) return answer
  const problem = parseProblem(answer)
  if (problem !== undefined) throw errorOfProblem(problem, answer.status, path)
  const sentence = `${endpoint.text} answers with status ${answer.status} and is probably no Flotilla gateway`
  throw new CliError(EXIT.failed, 'UNAVAILABLE', sentence, ['flotilla status -e http://HOST:PORT'])
}

function parseProblem({ headers, body }: Answer): Problem | undefined {
  if (!(headers['content-type'] ?? '').startsWith('application/problem+json')) return undefined
  try {
    const parsed = JSON.parse(body.toString('utf8')) as Partial<Problem> & { readonly title?: string }
    if (typeof parsed.code !== 'string') return undefined
    const detail = parsed.detail ?? parsed.title ?? 'the gateway gives no reason'
    const problem = { code: parsed.code, detail, outcome: parsed.outcome ?? 'none', reason: parsed.reason }
    return parsed.hint === undefined ? problem : { ...problem, hint: parsed.hint }
  } catch {
    // An answer that claims to be a problem document and is none does not come from a gateway.
    return undefined
  }
}

/** A write of which nobody can say whether it was done. It was not sent to another gateway, because it might be done twice. */
function interrupted(endpoint: Endpoint, attempt: Attempt & { kind: 'broken' | 'timeout' }, path: string): CliError {
  const what = attempt.kind === 'timeout' ? 'did not answer in time' : `broke off (${attempt.reason})`
  const code = attempt.kind === 'timeout' ? 'TIMEOUT' : 'UNAVAILABLE'
  return new CliError(EXIT.unknownOutcome, code, `${endpoint.text} ${what}${unknownOutcome(path)}`, [lookAfter(path)])
}

const FAILURES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'no such host for now',
  EHOSTUNREACH: 'host unreachable',
  ENETUNREACH: 'network unreachable',
  ETIMEDOUT: 'timed out',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'its certificate is not trusted; --ca names the file of who signed it',
  SELF_SIGNED_CERT_IN_CHAIN: 'its certificate is not trusted; --ca names the file of who signed it',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'its certificate is not trusted; --ca names the file of who signed it',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'its certificate is not trusted; --ca names the file of who signed it',
  CERT_HAS_EXPIRED: 'its certificate has expired',
  ERR_TLS_CERT_ALTNAME_INVALID: 'its certificate is for another name',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: 'it asks for a certificate; --cert and --key name the files',
  EPROTO: 'it does not speak TLS',
}

function describeFailure(error: NodeJS.ErrnoException): string {
  return FAILURES[error.code ?? ''] ?? (error.message || (error.code ?? 'connection failed'))
}

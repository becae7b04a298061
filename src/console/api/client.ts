/** The console's HTTP client. Paths are relative to the page, so that a proxy can serve the gateway under a prefix. */

/** An error from a problem document, or a network failure. */
export class Failure extends Error {
  readonly code: string
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number
  readonly hint: string | undefined
  readonly requestId: string | undefined
  /** All members of the problem document. */
  readonly problem: object

  constructor(message: string, code: string, status: number, hint?: string, requestId?: string, problem: object = {}) {
    super(message)
    this.code = code
    this.status = status
    this.hint = hint
    this.requestId = requestId
    this.problem = problem
  }

  /** Whether a write that failed in this way may have been applied. */
  get isOutcomeUnknown(): boolean {
    return this.code === 'UNREACHABLE' || ('outcome' in this.problem && this.problem.outcome === 'unknown')
  }
}

export interface RequestOptions {
  readonly method?: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE'
  /** A JSON request body. */
  readonly json?: unknown
  /** A raw request body. */
  readonly bytes?: Uint8Array<ArrayBuffer>
  readonly headers?: Readonly<Record<string, string>>
  readonly signal?: AbortSignal
  /** Marks a POST that changes nothing, so that its failure is not reported as an unknown outcome. */
  readonly isRead?: boolean
}

/** Supplies the token, and is notified of 401 responses. */
export interface Credentials {
  readonly token: string | undefined
  refused(failure: Failure): void
}

/** Longer than the gateway's deadline for everything except streams. */
const REQUEST_MS_MAX = 20_000

export class Client {
  readonly #credentials: Credentials
  readonly #unreachable: () => void

  /** `unreachable` is called whenever a request gets no response from a gateway. */
  constructor(credentials: Credentials, unreachable = (): void => {}) {
    this.#credentials = credentials
    this.#unreachable = unreachable
  }

  /** Returns the parsed body. All methods reject with Failure. */
  async json<Shape>(path: string, options: RequestOptions = {}): Promise<Shape> {
    const response = await this.send(path, options)
    return (response.status === 204 ? undefined : await whole(response.json())) as Shape
  }

  async text(path: string, options: RequestOptions = {}): Promise<string> {
    return whole((await this.send(path, options)).text())
  }

  async bytes(path: string): Promise<{ readonly answer: Response; readonly bytes: Uint8Array<ArrayBuffer> }> {
    const answer = await this.send(path, { headers: { Accept: '*/*' } })
    return { answer, bytes: await bytesOf(answer) }
  }

  /** Returns a successful response with an unread body. Passing a signal disables the default timeout. */
  async send(path: string, options: RequestOptions = {}): Promise<Response> {
    const { token } = this.#credentials
    const headers: Record<string, string> = { Accept: 'application/json', ...options.headers }
    if (token !== undefined) headers.Authorization = `Bearer ${token}`
    const body = options.bytes ?? (options.json === undefined ? undefined : JSON.stringify(options.json))
    const { method = 'GET' } = options
    const isWrite = method !== 'GET' && options.isRead !== true && !path.endsWith('dry_run=true')
    let response: Response
    try {
      response = await fetch(path, {
        method,
        headers,
        // An application that mounts the console may authenticate it with cookies or HTTP Basic.
        credentials: 'same-origin',
        ...(body === undefined ? {} : { body }),
        signal: options.signal ?? AbortSignal.timeout(REQUEST_MS_MAX),
      })
    } catch (error) {
      // A network error, a timeout or an abort.
      if (options.signal?.aborted !== true) this.#unreachable()
      throw isWrite ? unknownOutcome('the gateway did not respond', 0) : unanswered(error)
    }
    if (response.status >= 500 && isReplaced(response, method)) this.#unreachable()
    if (isWrite && isReplaced(response, method))
      throw unknownOutcome(`a proxy responded with status ${response.status}`, response.status)
    if (response.ok) return response
    const failure = await failureOf(response)
    // The user may have entered another token meanwhile.
    if (failure.status === 401 && token === this.#credentials.token) this.#credentials.refused(failure)
    throw failure
  }
}

export async function bytesOf(response: Response): Promise<Uint8Array<ArrayBuffer>> {
  return new Uint8Array(await whole(response.arrayBuffer()))
}

/** Awaits a response body, converting errors to Failure. */
export async function whole<Content>(content: Promise<Content>): Promise<Content> {
  try {
    return await content
  } catch (error) {
    // The connection broke while reading the body.
    throw unanswered(error)
  }
}

/** Whether a proxy sent its error page, which it may have fetched from a gateway. A proxy may drop the label. */
function isReplaced({ headers }: Response, method: string): boolean {
  return !(headers.get('Flotilla-Request')?.startsWith(`${method} `) ?? headers.has('Request-Id'))
}

function unknownOutcome(message: string, status: number): Failure {
  return new Failure(message, 'UNREACHABLE', status, 'The change may have been applied. Check before you repeat it.')
}

function unanswered(error: unknown): Failure {
  const isAborted = error instanceof DOMException && error.name === 'AbortError'
  return isAborted
    ? new Failure('the request was cancelled', 'ABORTED', 0)
    : new Failure(
        'the gateway is unreachable',
        'UNREACHABLE',
        0,
        'It may be stopped, or the network may be down. Retrying.',
      )
}

async function failureOf(response: Response): Promise<Failure> {
  try {
    const problem = (await response.json()) as Readonly<Record<string, string | undefined>>
    const message = problem.detail ?? problem.title ?? `status ${response.status}`
    return new Failure(message, problem.code ?? 'UNKNOWN', response.status, problem.hint, problem.requestId, problem)
  } catch {
    // The body is not JSON, so the response probably came from a proxy.
    return new Failure(`status ${response.status}`, 'UNKNOWN', response.status)
  }
}

export function asFailure(error: unknown): Failure {
  if (error instanceof Failure) return error
  throw error
}

/**
 * An HTTP client for tests, with raw paths and a hang timeout. It classifies connection failures, because they
 * determine whether a write may have been applied.
 */
import { Agent, request } from 'node:http'
import type { Socket } from 'node:net'
import { credentials } from './test-token.ts'

export interface RawResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

export interface HttpRequest {
  readonly method: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array | string
  /** After this the request counts as hanging. */
  readonly hangMs?: number
  readonly agent?: Agent
  /** Ends a streaming response once this returns true. */
  readonly isEnough?: (text: string) => boolean
}

/** A request that got no response. */
export class NoResponse extends Error {
  /**
   * `refused`: nothing was sent. `lost`: the connection broke, and the request may have been received. `hang`: timeout.
   */
  readonly kind: 'refused' | 'lost' | 'hang'

  constructor(kind: 'refused' | 'lost' | 'hang', message: string) {
    super(`${kind}: ${message}`)
    this.kind = kind
  }
}

const HANG_MS = 15_000
const RECHECK_MS = 500

/** Sends one request to `host:port`. Rejects with NoAnswer. */
export function http(
  address: string,
  { method, path, headers, body, hangMs, agent, isEnough }: HttpRequest,
): Promise<RawResponse> {
  const { hostname, port } = new URL(`http://${address}`)
  return new Promise((resolve, reject) => {
    const allHeaders = { ...credentials(address), ...headers }
    const outgoing = request({ hostname, port, method, path, headers: allHeaders, agent: agent ?? false })
    const onHang = (): void => {
      reject(new NoResponse('hang', `${method} ${path} at ${address}: no answer within ${hangMs ?? HANG_MS} ms`))
      outgoing.destroy()
    }
    // Two timers, so that pending input is read first after a pause of this process.
    let hang = setTimeout(() => {
      hang = setTimeout(onHang, RECHECK_MS)
    }, hangMs ?? HANG_MS)
    outgoing.on('response', (incoming) => {
      const chunks: Buffer[] = []
      const end = (): void => {
        clearTimeout(hang)
        resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body: Buffer.concat(chunks) })
      }
      incoming.on('data', (chunk: Buffer) => {
        chunks.push(chunk)
        if (isEnough?.(Buffer.concat(chunks).toString('utf8')) !== true) return
        end()
        outgoing.destroy()
      })
      incoming.on('end', end)
      incoming.on('error', (error) => fail(error))
    })
    const fail = (error: NodeJS.ErrnoException): void => {
      clearTimeout(hang)
      reject(new NoResponse(error.code === 'ECONNREFUSED' ? 'refused' : 'lost', `${method} ${path}: ${error.message}`))
    }
    outgoing.on('error', fail)
    outgoing.end(body)
  })
}

/** A keep-alive agent. */
export function keptConnections(count: number): Agent & { readonly sockets: Record<string, Socket[]> } {
  return new Agent({ keepAlive: true, maxSockets: count, scheduling: 'fifo' }) as Agent & {
    sockets: Record<string, Socket[]>
  }
}

export function json(response: RawResponse): unknown {
  return JSON.parse(response.body.toString('utf8'))
}

/** The fields of a problem document that tests use. */
export interface Problem {
  readonly code: string
  readonly outcome: 'none' | 'applied' | 'unknown'
  readonly retryable: boolean
  readonly detail: string
  readonly status: number
  readonly revision?: number | null
  readonly reasons?: readonly string[]
  readonly causes?: readonly ReadinessCause[]
}

export interface ReadinessCause {
  readonly code: string
  readonly message: string
  readonly shard?: number
}

/** Undefined unless the response is a problem document. */
export function problem(response: RawResponse): Problem | undefined {
  if (response.headers['content-type'] !== 'application/problem+json') return undefined
  return json(response) as Problem
}

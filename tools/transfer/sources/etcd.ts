/**
 * etcd 3.4 and later, over the JSON gateway that each member has beside gRPC. Keys and values are base64 there, and 64-bit numbers are text. A lease that is kept alive changes no
 * key, so leases are asked for the time that they have left.
 */
import type { IncomingMessage } from 'node:http'
import type { Clock, Timer } from '../../../src/base/index.ts'
import { CliError, type Endpoint, EXIT, Wire } from '../../cli/index.ts'
import { PageSize } from '../page-size.ts'
import { READ_KEYS_MAX, type Source, type SourceEntry, type SourceTls } from '../source.ts'

interface Kv {
  readonly key: string
  readonly value?: string
  readonly lease?: string
}

interface Range {
  readonly header: { readonly revision: string }
  readonly kvs?: readonly Kv[]
  readonly more?: boolean
}

interface WatchMessage {
  readonly result?: {
    readonly header: { readonly revision: string }
    readonly events?: readonly { readonly kv: Kv }[]
    readonly canceled?: boolean
  }
}

interface Lease {
  /** When it ends, by our clock. */
  dueMs: number
  askMs: number
  readonly keys: Set<string>
}

const TIMEOUT_MS = 10_000
const RETRY_MS = 1_000
const PAGE_BYTES = 2 * 1024 * 1024
const LEASE_LOOK_MS = 500
/** Its answer counts in whole seconds. */
const LEASE_STEP_MS = 1_000

export interface EtcdOptions {
  readonly endpoint: Endpoint
  readonly user: string
  readonly password: string
  readonly tls: SourceTls
  readonly prefix: Uint8Array
  readonly clock: Clock
}

export class EtcdSource implements Source {
  readonly name = 'etcd'
  readonly leftOut = new Map<string, number>()
  readonly #options: EtcdOptions
  readonly #wire: Wire
  readonly #range: { readonly key: string; readonly range_end: string }
  readonly #leases = new Map<string, Lease>()
  #token: string | undefined
  #watching: IncomingMessage | undefined
  #leaseTimer: Timer | undefined
  #isClosed = false

  constructor(options: EtcdOptions) {
    this.#options = options
    this.#wire = new Wire(options.tls)
    const key = options.prefix.length === 0 ? Buffer.of(0) : Buffer.from(options.prefix)
    this.#range = { key: key.toString('base64'), range_end: rangeEnd(options.prefix).toString('base64') }
  }

  async follow(onChanged: (key: Uint8Array) => void, onGap: () => void): Promise<void> {
    const { header } = await this.#ask<Range>('/v3/kv/range', { ...this.#range, limit: 1, keys_only: true })
    void this.#watch(BigInt(header.revision) + 1n, onChanged, onGap)
    this.#lookAtLeases(onChanged)
  }

  async *entries(): AsyncGenerator<readonly SourceEntry[]> {
    let { key } = this.#range
    const size = new PageSize(PAGE_BYTES)
    for (;;) {
      const page = await this.#ask<Range>('/v3/kv/range', { ...this.#range, key, limit: size.keys })
      const kvs = page.kvs ?? []
      const last = kvs.at(-1)
      if (last === undefined) return
      yield await this.#entriesOf(kvs)
      if (page.more !== true) return
      key = Buffer.concat([Buffer.from(last.key, 'base64'), Buffer.of(0)]).toString('base64')
      size.learn(kvs)
    }
  }

  async read(keys: readonly Uint8Array[]): Promise<readonly (SourceEntry | undefined)[]> {
    const found: (SourceEntry | undefined)[] = []
    for (let from = 0; from < keys.length; from += READ_KEYS_MAX) {
      const success = keys
        .slice(from, from + READ_KEYS_MAX)
        .map((key) => ({ request_range: { key: Buffer.from(key).toString('base64') } }))
      const { responses } = await this.#ask<{ readonly responses: readonly { readonly response_range: Range }[] }>(
        '/v3/kv/txn',
        { success },
      )
      const kvs = responses.map(({ response_range }) => response_range.kvs?.[0])
      const entries = (await this.#entriesOf(kvs.filter((kv) => kv !== undefined))).values()
      for (const kv of kvs) found.push(kv === undefined ? undefined : entries.next().value)
    }
    return found
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#leaseTimer?.cancel()
    this.#watching?.destroy()
    this.#wire.close()
  }

  async #entriesOf(kvs: readonly Kv[]): Promise<SourceEntry[]> {
    const ids = new Set(kvs.flatMap(({ lease }) => (lease === undefined || lease === '0' ? [] : [lease])))
    for (const id of ids) await this.#learnLease(id)
    const nowMs = this.#options.clock.nowMs()
    return kvs.map(({ key, value = '', lease }) => {
      const known = lease === undefined ? undefined : this.#leases.get(lease)
      known?.keys.add(key)
      const entry = { key: Buffer.from(key, 'base64'), value: Buffer.from(value, 'base64') }
      return known === undefined ? entry : { ...entry, expiresInMs: Math.max(0, known.dueMs - nowMs) }
    })
  }

  /** Answers whether it lasts longer than was known. */
  async #learnLease(id: string): Promise<boolean> {
    const sentMs = this.#options.clock.nowMs()
    const known = this.#leases.get(id)
    if (known !== undefined && sentMs < known.askMs) return false
    const { TTL = '0' } = await this.#ask<{ readonly TTL?: string }>('/v3/lease/timetolive', { ID: id })
    // Not there any more: its keys are gone, which a watch tells.
    const leftMs = Math.max(0, Number(TTL) * 1000)
    const lease = known ?? { dueMs: 0, askMs: 0, keys: new Set<string>() }
    const isLonger = sentMs + leftMs > lease.dueMs + LEASE_STEP_MS
    if (isLonger || known === undefined) lease.dueMs = sentMs + leftMs
    lease.askMs = sentMs + Math.max(LEASE_LOOK_MS, leftMs / 4)
    this.#leases.set(id, lease)
    if (leftMs === 0) this.#leases.delete(id)
    return isLonger
  }

  #lookAtLeases(onChanged: (key: Uint8Array) => void): void {
    const look = async (): Promise<void> => {
      const nowMs = this.#options.clock.nowMs()
      for (const [id, lease] of [...this.#leases]) {
        if (this.#isClosed) return
        if (nowMs < lease.askMs) continue
        // An unreachable etcd is told by the code that reads from it.
        const isLonger = await this.#learnLease(id).catch(() => false)
        if (isLonger) for (const key of lease.keys) onChanged(Buffer.from(key, 'base64'))
      }
    }
    this.#leaseTimer = this.#options.clock.after(LEASE_LOOK_MS, () => {
      void look().finally(() => {
        if (!this.#isClosed) this.#lookAtLeases(onChanged)
      })
    })
  }

  /** Goes on behind the last revision that it has heard of, until the source is closed. */
  async #watch(from: bigint, onChanged: (key: Uint8Array) => void, onGap: () => void): Promise<void> {
    let next = from
    while (!this.#isClosed) {
      try {
        const request = { create_request: { ...this.#range, start_revision: next.toString() } }
        for await (const { result } of this.#messages(request)) {
          if (result?.canceled === true) {
            // What it asked for is compacted away.
            onGap()
            next = BigInt(result.header.revision) + 1n
            break
          }
          for (const { kv } of result?.events ?? []) onChanged(Buffer.from(kv.key, 'base64'))
          if (result?.events !== undefined) next = BigInt(result.header.revision) + 1n
        }
      } catch (error) {
        if (!(error instanceof Error)) throw error
        // The member has gone or restarts; it is asked again until the migration ends.
      }
      if (!this.#isClosed) await new Promise<void>((resolve) => this.#options.clock.after(RETRY_MS, resolve))
    }
  }

  async *#messages(request: object): AsyncGenerator<WatchMessage> {
    const incoming = await this.#send('/v3/watch', request, false)
    this.#watching = incoming
    let rest = ''
    for await (const chunk of incoming.setEncoding('utf8')) {
      const lines = (rest + String(chunk)).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines) if (line.trim() !== '') yield JSON.parse(line) as WatchMessage
    }
  }

  async #ask<Answer>(path: string, body: object): Promise<Answer> {
    for (let attempt = 1; ; attempt++) {
      if (this.#token === undefined && this.#options.user !== '' && path !== '/v3/auth/authenticate')
        await this.#logIn()
      const incoming = await this.#send(path, body, true)
      const chunks: Buffer[] = []
      for await (const chunk of incoming) chunks.push(chunk as Buffer)
      const text = Buffer.concat(chunks).toString('utf8')
      if (incoming.statusCode === 200) return JSON.parse(text) as Answer
      // Tokens end after some minutes.
      const isOutdated = this.#token !== undefined && text.includes('invalid auth token') && attempt === 1
      if (!isOutdated) throw refused(text, incoming.statusCode ?? 0)
      this.#token = undefined
    }
  }

  async #logIn(): Promise<void> {
    const { user, password } = this.#options
    const { token } = await this.#ask<{ readonly token: string }>('/v3/auth/authenticate', { name: user, password })
    this.#token = token
  }

  #send(path: string, body: object, isKept: boolean): Promise<IncomingMessage> {
    const { endpoint, clock } = this.#options
    const text = JSON.stringify(body)
    const headers = {
      'Content-Type': 'application/json',
      'Content-Length': Buffer.byteLength(text),
      ...(this.#token === undefined ? {} : { Authorization: this.#token }),
    }
    return new Promise((resolve, reject) => {
      const outgoing = this.#wire.request(endpoint, { method: 'POST', path, headers }, isKept)
      const timer = clock.after(TIMEOUT_MS, () => outgoing.destroy(new Error('no answer in time')))
      outgoing.on('response', (incoming) => {
        timer.cancel()
        resolve(incoming)
      })
      outgoing.on('error', (error) => {
        timer.cancel()
        const sentence = `etcd does not answer at ${endpoint.text} (${error.message})`
        reject(new CliError(EXIT.unavailable, 'UNAVAILABLE', sentence))
      })
      outgoing.end(text)
    })
  }
}

function refused(text: string, status: number): CliError {
  let message = ''
  try {
    message = (JSON.parse(text) as { readonly message?: string }).message ?? ''
  } catch {
    // Not of etcd's gateway: something else answers there.
  }
  if (message !== '') return new CliError(EXIT.failed, 'UNAVAILABLE', `etcd refuses: ${message}`)
  const sentence = `what answers there with status ${status} is no etcd of version 3.4 or later`
  return new CliError(EXIT.failed, 'UNAVAILABLE', sentence)
}

/** The first key behind all that begin with `prefix`; a zero byte stands for the end of everything. */
function rangeEnd(prefix: Uint8Array): Buffer {
  const end = Buffer.from(prefix)
  for (let at = end.length - 1; at >= 0; at--) {
    const byte = end[at] as number
    if (byte === 0xff) continue
    end[at] = byte + 1
    return end.subarray(0, at + 1)
  }
  return Buffer.of(0)
}

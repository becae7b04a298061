/** The state of one command invocation: parsed global options, the HTTP client and the output format. */

import type { Command } from 'commander'
import { durationToMs } from '../../src/base/index.ts'
import { NodeWire } from '../../src/client/http/node/index.ts'
import { isSendableToken } from '../../src/client/http/transport/index.ts'
import { type Client, openHttpClient } from '../../src/client/index.ts'
import { CliError, EXIT, UsageError } from './cli-error.ts'
import { type Context, write } from './context.ts'
import { HttpClient, type HttpClientOptions } from './http-client.ts'
import { type Column, csvHeader, csvLine, FORMATS, type Format, formatJson } from './output.ts'
import { withTarget } from './suggestion.ts'
import { type ClientTls, readClientTls } from './tls-files.ts'

/** The unparsed global options. */
export interface GlobalFlags {
  readonly endpoint?: string
  readonly token?: string
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
  readonly output?: string
  readonly timeout?: string
}

const ENDPOINT_DEFAULT = 'http://127.0.0.1:8080'
const TIMEOUT_MS_DEFAULT = 10_000
const TIMEOUT_MS_MAX = 10 * 60_000

/** A result that can be printed in every output format. */
export interface Result<Item> {
  readonly document: unknown
  readonly items: readonly Item[]
  readonly columns: readonly Column<Item>[]
  readonly table: () => string
  /** The gateway's response body. */
  readonly raw: string | Uint8Array
}

/** A cluster given as an argument instead of through the global options. */
export interface Elsewhere {
  /** The argument's name, for error messages. */
  readonly name: string
  readonly endpoints: string
  /** Defaults to the global token and TLS options. */
  readonly access?: { readonly token: string | undefined; readonly tls: ClientTls }
}

export class Session {
  readonly context: Context
  readonly format: Format
  readonly client: HttpClient
  /** The value of `--timeout`, if given. */
  readonly chosenTimeoutMs: number | undefined
  /** Adds this session's target to a suggested command. The commands of a CliError do not need it. */
  readonly suggest: (command: string) => string
  readonly #options: HttpClientOptions
  readonly #others: HttpClient[] = []

  /** `pipeFormat` is the default format when standard output is not a terminal. */
  constructor(command: Command, context: Context, pipeFormat: Format = 'json', elsewhere?: Elsewhere) {
    const flags = command.optsWithGlobals<GlobalFlags>()
    const { env } = context
    this.context = context
    this.suggest = (suggestion) => withTarget(suggestion, flags, env)
    this.format = outputFormat(flags, context, pipeFormat)
    this.chosenTimeoutMs =
      flags.timeout === undefined ? undefined : parseDuration('--timeout', flags.timeout, TIMEOUT_MS_MAX)
    const { token, tls } = elsewhere?.access ?? {
      token: flags.token ?? (env.FLOTILLA_TOKEN || undefined),
      tls: readClientTls({
        ca: flags.ca ?? (env.FLOTILLA_CA || undefined),
        cert: flags.cert ?? (env.FLOTILLA_CERT || undefined),
        key: flags.key ?? (env.FLOTILLA_KEY || undefined),
      }),
    }
    if (token !== undefined && !isSendableToken(token))
      throw new UsageError('a token must be one line of printable ASCII characters')
    this.#options = {
      endpoints:
        elsewhere === undefined
          ? parseEndpoints('--endpoint', flags.endpoint ?? (env.FLOTILLA_ENDPOINT || ENDPOINT_DEFAULT))
          : parseEndpoints(elsewhere.name, elsewhere.endpoints),
      token,
      timeoutMs: this.chosenTimeoutMs ?? TIMEOUT_MS_DEFAULT,
      clock: context.clock,
      tls,
    }
    this.client = new HttpClient(this.#options)
  }

  /** The configured gateways, as `http://host:port` or `https://host:port`. */
  get endpoints(): readonly string[] {
    return this.#options.endpoints
  }

  /** Returns a separate client for one gateway. It is closed with the session. */
  clientAt(endpoint: string): HttpClient {
    const client = new HttpClient({ ...this.#options, endpoints: parseEndpoints('--endpoint', endpoint) })
    this.#others.push(client)
    return client
  }

  /** Returns a client for one of several parallel lanes, which start at different gateways. The caller closes it. */
  laneClient(lane: number): HttpClient {
    const { endpoints } = this.#options
    const first = lane % endpoints.length
    return new HttpClient({ ...this.#options, endpoints: [...endpoints.slice(first), ...endpoints.slice(0, first)] })
  }

  /** Returns an SDK client of the same gateways, whose calls fail with `FlotillaError`. The caller closes it. */
  connect(): Client {
    const { endpoints, token, tls } = this.#options
    return openHttpClient(endpoints, token === undefined ? {} : { token }, new NodeWire(tls))
  }

  /** Returns the parsed and the raw body of a GET. For `untilMs`, see `ClientRequest`. */
  async getJson<Document>(
    path: string,
    untilMs?: number,
  ): Promise<{ readonly document: Document; readonly text: string }> {
    const headers = { Accept: 'application/json' }
    const { body } = await this.client.send({ method: 'GET', path, headers, untilMs })
    const text = body.toString('utf8')
    return { document: parseResponse<Document>(text), text }
  }

  /** Pass `format` to override the session's, for example if the gateway has already formatted the text. */
  print<Item>(result: Result<Item>, format: Format = this.format): Promise<void> {
    return printResult(this.context, format, result)
  }

  close(): void {
    for (const client of [this.client, ...this.#others]) client.close()
  }
}

export async function printResult<Item>(context: Context, format: Format, result: Result<Item>): Promise<void> {
  if (format === 'raw') {
    await write(context.stdout, result.raw)
    return
  }
  const text = formatted(result, format)
  if (text !== '') await write(context.stdout, `${text}\n`)
}

function formatted<Item>({ document, items, columns, table }: Result<Item>, format: Exclude<Format, 'raw'>): string {
  switch (format) {
    case 'table':
      return table()
    case 'json':
      return formatJson(document)
    case 'ndjson':
      return items.map((item) => JSON.stringify(item)).join('\n')
    case 'csv':
      return [csvHeader(columns), ...items.map((item) => csvLine(item, columns))].join('\n')
  }
}

export function parseResponse<Document>(text: string): Document {
  try {
    return JSON.parse(text) as Document
  } catch {
    // Gateways always return valid JSON.
    throw new CliError(
      EXIT.failed,
      'UNAVAILABLE',
      'the response is not JSON; the endpoint may not be a Flotilla gateway',
      ['flotilla status -e http://HOST:PORT'],
    )
  }
}

/** Returns the format given by `-o`, or the default for a terminal or pipe. */
export function outputFormat(flags: GlobalFlags, context: Context, pipeFormat: Format): Format {
  if (flags.output === undefined) return context.stdout.isTTY === true ? 'table' : pipeFormat
  const format = FORMATS.find((known) => known === flags.output)
  if (format !== undefined) return format
  throw new UsageError(
    `--output ${JSON.stringify(flags.output)} is not one of ${FORMATS.join(', ')}`,
    flags.output,
    FORMATS,
  )
}

const DURATION = /^([0-9]{1,9}(?:\.[0-9]{1,3})?)(ms|s|m|h|d)$/

export function isDuration(text: string): boolean {
  return DURATION.test(text)
}

/** Parses a duration such as `500ms`, `2s` or `1m` to milliseconds. `flag` is used in the error message. */
export function parseDuration(flag: string, text: string, msMax: number): number {
  const durationMs = isDuration(text) ? durationToMs(text) : 0
  if (durationMs >= 1 && durationMs <= msMax) return Math.round(durationMs)
  const longest = msMax % 86_400_000 === 0 ? `${msMax / 86_400_000}d` : `${msMax / 60_000}m`
  const range = Number.isFinite(msMax) ? `from 1ms to ${longest}` : 'of at least 1ms'
  throw new UsageError(`${flag} ${JSON.stringify(text)} is not a duration ${range}, such as 500ms, 2s or 1m`)
}

/** Parses an integer in [min, max]. `what` is used in the error message. */
export function parseWhole(what: string, text: string, min: number, max: number): number {
  const value = /^[0-9]{1,16}$/.test(text) ? Number(text) : Number.NaN
  if (value >= min && value <= max) return value
  throw new UsageError(`${what} ${JSON.stringify(text)} is not a whole number from ${min} to ${max}`)
}

/** `name` is the flag or argument, for error messages. */
function parseEndpoints(name: string, text: string): string[] {
  const endpoints = text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '')
    .map((part) => parseEndpoint(name, part))
  if (endpoints.length === 0) throw new UsageError(`${name} is empty; expected http://host:port`)
  return [...new Set(endpoints)]
}

function parseEndpoint(name: string, text: string): string {
  const refused = (why: string): UsageError => new UsageError(`${name} ${JSON.stringify(text)} ${why}`)
  let url: URL
  try {
    url = new URL(/^[a-z][a-z0-9+.-]*:\/\//i.test(text) ? text : `http://${text}`)
  } catch {
    // The constructor throws only for a malformed URL.
    throw refused('is not an address; expected http://host:port')
  }
  // Checked first, because the other messages print the address.
  if (url.username !== '' || url.password !== '') {
    throw new UsageError(`${name} has credentials; expected http://host:port, and --token for a token`)
  }
  const isTls = url.protocol === 'https:'
  if (!isTls && url.protocol !== 'http:') throw refused('is not supported; expected http:// or https://host:port')
  if (url.search !== '' || url.hash !== '') throw refused('has a query or fragment; expected http://host:port')
  // A path is the base of a gateway that an application has mounted.
  return url.origin + url.pathname.replace(/(?<!\/)\/+$/, '')
}

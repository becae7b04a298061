/**
 * Recognises the head of an ordinary data request. This is not an HTTP parser: it refuses nothing, and accepts only a
 * strict subset that every parser reads the same way. Everything else (other routes, HTTP/1.0, chunks, repeated or
 * folded headers, bytes beyond ASCII) is left to Node's server.
 */
import type { IncomingHttpHeaders } from 'node:http'

/**
 * Head and body together. No more than Node's server keeps for the head alone, so a connection needs no more memory
 * here than there.
 */
export const REQUEST_BYTES_MAX = 32 * 1024
/** The head must end within so many bytes. */
const HEAD_BYTES_MAX = 2 * 1024

/** Only requests that satisfy `isHotRoute`, and only RFC 3986 characters. */
const REQUEST_LINE =
  /(?:(?:(?:GET|PUT|POST|DELETE|HEAD) \/kv(?:64)?\/|GET \/kv\?|POST \/machines\/[\w.-]+\/)[\w\-.~%!$&'()*+,;=:@/?]*|POST \/(?:batch|txn|calls)) HTTP\/1\.1\r\n/y
const VERSION_CHARS = ' HTTP/1.1\r\n'.length
const FIELD = /^([A-Za-z][A-Za-z0-9-]*): ([!-~](?:[ -~]*[!-~])?)$/
const LENGTH = /^(?:0|[1-9][0-9]{0,8})$/
/** Headers that affect framing or the connection, or that Node treats specially. */
const UNUSUAL: readonly string[] = ['transfer-encoding', 'expect', 'upgrade', 'proxy-connection', 'set-cookie']
const HEAD_END = '\r\n\r\n'

/** The header section of a request. */
export interface HeaderSection {
  /** As it arrived. */
  readonly text: string
  readonly headers: Readonly<IncomingHttpHeaders>
  readonly bodyBytes: number
  /** The client wants the connection closed after this request. */
  readonly isLast: boolean
}

export interface RequestHead {
  readonly method: string
  readonly url: string
  readonly section: HeaderSection
  /** Where the body begins. */
  readonly bytes: number
}

/**
 * One for each connection. Clients mostly repeat their headers, one set for reads and one for writes, so the last two
 * sections are kept.
 */
export class HeadRecogniser {
  #newer: HeaderSection | undefined
  #older: HeaderSection | undefined

  /** The head that `bytes` begin with; undefined when it is incomplete or not ordinary. */
  recognise(bytes: Buffer): RequestHead | undefined {
    const text = bytes.toString('latin1', 0, HEAD_BYTES_MAX)
    REQUEST_LINE.lastIndex = 0
    if (!REQUEST_LINE.test(text)) return undefined
    const start = REQUEST_LINE.lastIndex
    const end = text.indexOf(HEAD_END, start)
    const section = end < 0 ? undefined : this.#section(text.slice(start, end))
    if (section === undefined) return undefined
    const method = methodOf(text)
    const url = text.slice(method.length + 1, start - VERSION_CHARS)
    return { method, url, section, bytes: end + HEAD_END.length }
  }

  #section(text: string): HeaderSection | undefined {
    if (this.#newer?.text === text) return this.#newer
    const section = this.#older?.text === text ? this.#older : readSection(text)
    this.#older = this.#newer
    this.#newer = section
    return section
  }
}

/** A constant, because V8 compares those faster than a slice of the text. */
function methodOf(line: string): string {
  if (line[0] === 'G') return 'GET'
  if (line[0] === 'P') return line[1] === 'U' ? 'PUT' : 'POST'
  return line[0] === 'D' ? 'DELETE' : 'HEAD'
}

function readSection(text: string): HeaderSection | undefined {
  const headers: Record<string, string> = {}
  for (const line of text.split('\r\n')) {
    const field = FIELD.exec(line)
    if (field === null) return undefined
    const name = (field[1] as string).toLowerCase()
    if (headers[name] !== undefined || UNUSUAL.includes(name)) return undefined
    headers[name] = field[2] as string
  }
  const length = headers['content-length'] ?? '0'
  const connection = headers.connection?.toLowerCase() ?? 'keep-alive'
  const isLast = connection === 'close'
  if (headers.host === undefined || !LENGTH.test(length) || !(isLast || connection === 'keep-alive')) return undefined
  return { text, headers, bodyBytes: Number(length), isLast }
}

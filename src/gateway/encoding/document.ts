/** Decodes JSON and MessagePack request bodies with bounded memory, and validates their fields. */
import { isAscii } from 'node:buffer'
import type { IncomingHttpHeaders } from 'node:http'
import { encode } from '@msgpack/msgpack'
import { bytesToLatin1, utf8Decode } from '../../base/index.ts'
import { invalidArgument } from '../failures.ts'
import { preferredType } from '../http/request-headers.ts'
import { checkJsonShape, decodeBoundedMsgpack } from './document-shape.ts'
import { jsonErrorPosition } from './json-error.ts'

const JSON_TYPE = 'application/json'
export const MSGPACK_TYPE = 'application/vnd.msgpack'

const SHOWN_CHARS_MAX = 50

export type DocumentType = 'json' | 'msgpack'

export function documentTypeOf(contentType: string | undefined): DocumentType {
  return contentType?.split(';', 1)[0]?.trim().toLowerCase() === MSGPACK_TYPE ? 'msgpack' : 'json'
}

/** The response uses the request's type unless Accept prefers the other. */
export function responseTypeOf(accept: string | undefined, requestType: DocumentType): DocumentType {
  if (accept === undefined) return requestType
  const preferred = preferredType(
    accept,
    requestType === 'json' ? [JSON_TYPE, MSGPACK_TYPE] : [MSGPACK_TYPE, JSON_TYPE],
  )
  return preferred === MSGPACK_TYPE ? 'msgpack' : 'json'
}

/** Throws INVALID_ARGUMENT when the bytes are not one document of the type. */
export function decodeDocument(body: Uint8Array, type: DocumentType): unknown {
  if (body.length === 0) throw invalidArgument(`the request has no body; a ${type} document is expected`)
  return type === 'json' ? decodeJsonText(jsonTextOf(body)) : decodeBoundedMsgpack(body)
}

/** Decodes a body that must be an object with only the `known` fields. */
export function bodyFields(headers: IncomingHttpHeaders, body: Uint8Array, known: readonly string[]): Fields {
  return new Fields(decodeDocument(body, documentTypeOf(headers['content-type'])), 'the body', known)
}

export function encodeMsgpack(value: unknown): Uint8Array {
  return encode(value, { ignoreUndefined: true })
}

export function jsonTextOf(body: Uint8Array): string {
  const text = isAscii(body) ? bytesToLatin1(body) : utf8Decode(body)
  if (text === undefined) throw invalidArgument('the body is not valid UTF-8')
  return text
}

export function decodeJsonText(text: string): unknown {
  checkJsonShape(text)
  try {
    return JSON.parse(text)
  } catch (error) {
    const position = jsonErrorPosition(text, error)
    throw invalidArgument(`the body is not valid JSON${position === undefined ? '' : ` at position ${position}`}`)
  }
}

/** An object in a request body. Unknown fields throw INVALID_ARGUMENT, so that a misspelt condition is not ignored. */
export class Fields {
  /** Only for literal names that objects do not inherit. `all.key` is much faster than `get('key')`. */
  readonly all: Readonly<Record<string, unknown>>
  readonly #name: string
  readonly #index: number | undefined

  /**
   * `name` and `index` form the path in error messages, such as `ops[3]`. If the allowed fields depend on the content,
   * omit `known` and call `allowOnly`.
   */
  constructor(value: unknown, name: string, known?: readonly string[], index?: number) {
    this.#name = name
    this.#index = index
    if (typeof value !== 'object' || value === null || Array.isArray(value) || ArrayBuffer.isView(value)) {
      throw invalidArgument(`${this.where} must be an object`)
    }
    this.all = value as Readonly<Record<string, unknown>>
    if (known !== undefined) this.allowOnly(known)
  }

  get where(): string {
    return this.#index === undefined ? this.#name : `${this.#name}[${this.#index}]`
  }

  /** Throws INVALID_ARGUMENT for fields outside `known`. `kind` names the variant in the message, such as `a put`. */
  allowOnly(known: readonly string[], kind?: string): void {
    for (const name in this.all) {
      if (known.includes(name) || !Object.hasOwn(this.all, name)) continue
      const field = kind === undefined ? 'an unknown field' : `a field that is not allowed in ${kind}`
      throw invalidArgument(
        `${this.where} has ${field}: ${JSON.stringify(name.slice(0, SHOWN_CHARS_MAX))}`,
        `Known fields: ${known.join(', ')}.`,
      )
    }
  }

  get(name: string): unknown {
    return Object.hasOwn(this.all, name) ? this.all[name] : undefined
  }

  refuse(name: string, expected: string): Error {
    const path = this.#index === undefined ? name : `${this.where}.${name}`
    return invalidArgument(`${path} must be ${expected}`)
  }

  /** Like `refuse`, and also names the actual type. Never includes the value. */
  wrongType(name: string, expected: string): Error {
    return this.refuse(name, `${expected}, but is ${describeType(this.get(name))}`)
  }

  text(name: string): string {
    const value = this.get(name)
    if (typeof value !== 'string') throw this.wrongType(name, 'a string')
    return value
  }

  boolean(name: string): boolean {
    return this.asBoolean(name, this.get(name))
  }

  /** Like `boolean`, for a value already read from `all`. */
  asBoolean(name: string, value: unknown): boolean {
    if (value === undefined) return false
    if (typeof value !== 'boolean') throw this.wrongType(name, 'true or false')
    return value
  }
}

export function describeType(value: unknown): string {
  if (value === undefined) return 'missing'
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'a list'
  if (ArrayBuffer.isView(value)) return 'binary data'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

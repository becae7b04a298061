/** Converts between stored bytes and the values of JSON and text views. */
import { isPromise, utf8Decode, utf8DecodeLossy } from '../../base/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { invalidArgument } from '../arguments.ts'
import { stringify } from '../json-values.ts'
import type { Schema, SchemaResult } from './schema.ts'

/** Both methods return a promise only if the schema is asynchronous. */
export interface Codec<Value, Input> {
  encode(value: Input): string | Promise<string>
  /** `key` is used in error messages. */
  decode(bytes: Uint8Array, key: string): Value | Promise<Value>
}

const SHOWN_CHARS_MAX = 100
const INVALID_VALUE = {
  code: 'INVALID_VALUE',
  outcome: 'none',
  retryable: false,
  hint: 'read the key without the view, and correct or delete it',
} as const

export const TEXT: Codec<string, string> = {
  encode(value) {
    if (typeof value === 'string') return value
    throw invalidArgument(`a value of a text view must be a string, not ${typeof value}`)
  },
  decode: textOf,
}

export function jsonCodec<Value, Input>(schema: Schema<Value, Input> | undefined): Codec<Value, Input> {
  if (schema === undefined)
    return { encode: (value) => stringify(value, 'a value'), decode: (bytes, key) => parse(bytes, key) as Value }
  const standard = schema?.['~standard']
  if (typeof standard?.validate !== 'function')
    throw invalidArgument('the schema must be a Standard Schema validator, such as a zod or valibot schema')
  return {
    encode(value) {
      const text = stringify(value, 'a value')
      // Validates what a reader will receive, so that every accepted value can be read back.
      return andThen(standard.validate(JSON.parse(text)), (result) => {
        if (result.issues === undefined) return text
        const message = `the value does not match the schema${locationOf(result)}: ${result.issues[0]?.message}`
        throw new FlotillaError(
          { code: 'INVALID_ARGUMENT', message, outcome: 'none', retryable: false },
          { cause: result.issues },
        )
      })
    },
    decode: (bytes, key) =>
      andThen(standard.validate(parse(bytes, key)), (result) => {
        if (result.issues === undefined) return result.value
        // A validator's message may quote the stored value, so it is available only as the cause.
        throw invalidValue(key, `does not match the schema${locationOf(result)}`, { cause: result.issues })
      }),
  }
}

export function keyText(key: Uint8Array): string {
  const text = utf8Decode(key)
  if (text !== undefined) return text
  const shown = JSON.stringify(utf8DecodeLossy(key.subarray(0, SHOWN_CHARS_MAX)))
  throw new FlotillaError({ ...INVALID_VALUE, message: `the key ${shown} is not valid UTF-8` })
}

function textOf(bytes: Uint8Array, key: string): string {
  const text = utf8Decode(bytes)
  if (text === undefined) throw invalidValue(key, 'is not valid UTF-8')
  return text
}

function parse(bytes: Uint8Array, key: string): unknown {
  // A JSON file that was stored as it is may start with a byte order mark.
  const text = textOf(bytes, key).replace(/^\ufeff/, '')
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw invalidValue(key, 'is not valid JSON', { cause })
  }
}

function invalidValue(key: string, problem: string, options?: ErrorOptions): FlotillaError {
  const message = `the value of ${JSON.stringify(key.slice(0, SHOWN_CHARS_MAX))} ${problem}`
  return new FlotillaError({ ...INVALID_VALUE, message }, options)
}

function locationOf({ issues }: SchemaResult<unknown>): string {
  const path = (issues?.[0]?.path ?? []).map((segment) => String(typeof segment === 'object' ? segment.key : segment))
  return path.length === 0 ? '' : ` at ${path.join('.')}`
}

export function andThen<From, To>(value: From | Promise<From>, next: (value: From) => To): To | Promise<To> {
  return isPromise(value) ? value.then(next) : next(value)
}

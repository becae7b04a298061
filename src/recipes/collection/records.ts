/** Converts between a caller's values and the stored text of records, with or without a schema. */
import { isPromise, utf8Encode } from '../../base/index.ts'
import { type Codec, invalidArgument, jsonCodec, type Schema } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import type { Index, Layout } from './layout.ts'
import { sortedJson, withStoredNumbers } from './merge.ts'
import { checkDepth, isJsonObject, parseRecord, recordText } from './record-json.ts'
import { indexedForm, otherDefault, storedForm, toFound } from './schema-forms.ts'
import { missortedTime } from './time-digits.ts'
import type { InvalidRecord } from './types.ts'
import type { Write } from './writes.ts'

export type Decode<Value> = (id: string, bytes: Uint8Array, json?: unknown) => Value | Promise<Value>

/** Returns what the schema finds wrong with a record, which is valid JSON. */
export type Judge = (id: string, bytes: Uint8Array, indexes: readonly Index[]) => Promise<InvalidRecord[]>

/** Returns a record as an update would store it, and the problem if that changes its entries. */
export type Reread = (stored: unknown, index: Index) => Promise<{ readonly form: unknown; readonly problem?: string }>

const JSON_CODEC = jsonCodec(undefined)

export class Records<Value, Input> {
  readonly hasSchema: boolean
  readonly decode: Decode<Value>
  readonly #layout: Layout
  readonly #schema: Schema<Value, Input> | undefined
  readonly #codec: Codec<Value, Input>

  constructor(layout: Layout, schema?: Schema<Value, Input>) {
    this.#layout = layout
    this.#codec = jsonCodec(schema)
    this.#schema = schema
    this.hasSchema = schema !== undefined
    this.decode = this.#decode.bind(this)
  }

  /** `json` is the parsed record, if the caller has it. Throws INVALID_VALUE with the reason `invalid-record`. */
  #decode(id: string, bytes: Uint8Array, json?: unknown): Value | Promise<Value> {
    if (json !== undefined && !this.hasSchema) return json as Value
    try {
      const value = this.#codec.decode(bytes, this.#layout.records + id)
      return isPromise(value) ? value.catch((error) => Promise.reject(this.#unreadable(id, error))) : value
    } catch (error) {
      throw this.#unreadable(id, error)
    }
  }

  /** The same conversions for a partition. */
  in(layout: Layout): Records<Value, Input> {
    return layout === this.#layout ? this : new Records(layout, this.#schema)
  }

  /** Encodes the value at once, because the caller may go on to change it. */
  readonly put = (value: Input): { readonly next: Write['next']; readonly chars: number } => {
    const text = this.#encode(value)
    // The write can fail before it awaits the verdict of an asynchronous schema.
    if (isPromise(text)) text.catch(() => {})
    const chars = isPromise(text) ? JSON.stringify(value).length : text.length
    if (!this.hasSchema) return { next: () => text, chars }
    const store = async (indexes: readonly Index[]): Promise<string> =>
      await storedForm(this.#codec, await text, indexes)
    // A default may differ each time, and what is read ahead must be what is written.
    let last: { readonly indexes: readonly Index[]; readonly text: Promise<string> } | undefined
    const next: Write['next'] = (_, indexes) => {
      if (last?.indexes !== indexes) last = { indexes, text: store(indexes) }
      return last.text
    }
    return { next, chars }
  }

  update(id: string, change: (old: Value) => Input): Write['next'] {
    return async (old = new Uint8Array(), indexes) => {
      const oldText = checkDepth(recordText(old) ?? '')
      const output = await this.decode(id, old)
      const found = this.hasSchema ? await toFound(this.#codec, parseRecord(old), output) : undefined
      const text = await this.#encode(resultOf('update', oldText, change(output)))
      return withStoredNumbers(oldText, found ? await storedForm(this.#codec, text, indexes, found) : text)
    }
  }

  /** Its result is undefined if the record needs no change. */
  migrate(id: string, change: ((stored: never, id: string) => unknown) | undefined): Write['next'] {
    const key = this.#layout.records + id
    const once = async (oldText: string, indexes: readonly Index[]): Promise<string | undefined> => {
      const value = change
        ? resultOf('migrate', oldText, change(JSON.parse(oldText) as never, id))
        : JSON.parse(oldText)
      if (value === undefined) return undefined
      checkDepth(oldText)
      const text = await this.#encode(value as Input)
      let form: unknown = JSON.parse(text)
      if (this.hasSchema) {
        const read = (json: string) => Promise.try(this.#codec.decode, utf8Encode(json), key)
        const migrated = change && { from: await read(oldText).catch(() => undefined) }
        form = await indexedForm(this.#codec, form, await read(text), indexes, migrated)
      }
      return sortedJson(form) === sortedJson(JSON.parse(oldText)) ? undefined : JSON.stringify(form)
    }
    return async (old = new Uint8Array(), indexes) => {
      JSON_CODEC.decode(old, key)
      const oldText = recordText(old) ?? ''
      const text = await once(oldText, indexes)
      if (text === undefined) return undefined
      if ((await once(text, indexes)) === undefined) return withStoredNumbers(oldText, text)
      throw invalidArgument(
        'the function of migrate would change its own result again, so the migration could not be repeated',
        'return undefined for a record that is already migrated, which a version field can mark',
      )
    }
  }

  /** Each call of `build` or `check` needs its own. Returns undefined without a schema. */
  newJudge(): Judge | undefined {
    if (!this.hasSchema) return undefined
    const compared = new Set<string>()
    return async (id, bytes, indexes) => {
      let output: Value
      try {
        checkDepth(recordText(bytes) ?? '')
        output = await this.#codec.decode(bytes, this.#layout.records + id)
      } catch (error) {
        return [{ id, message: messageOf(error) }]
      }
      const stored = parseRecord(bytes)
      const invalid: InvalidRecord[] = []
      for (const index of indexes) {
        let message = (await this.#reread(stored, output, index)).problem ?? missortedTime(stored, output, index)
        if (message === undefined && !compared.has(index.name)) {
          message = await otherDefault(this.#codec, stored, index)
          if (message === undefined) compared.add(index.name)
        }
        if (message !== undefined) invalid.push({ index: index.name, id, message })
      }
      return invalid
    }
  }

  /** A record that the schema rejects is indexed as it is stored, and has no problem here. */
  readonly reread: Reread = async (stored, index) => {
    let output: Value
    try {
      output = await this.#codec.decode(utf8Encode(checkDepth(JSON.stringify(stored) ?? '')), 'a record')
    } catch {
      return { form: stored }
    }
    return await this.#reread(stored, output, index, { from: output })
  }

  async #reread(stored: unknown, output: Value, index: Index, updated?: { readonly from: Value }): ReturnType<Reread> {
    let form: unknown
    try {
      form = await indexedForm(this.#codec, stored, output, [index], updated)
    } catch (error) {
      return { form: stored, problem: messageOf(error) }
    }
    const keysOf = (record: unknown): string => JSON.stringify(this.#layout.keysOf(index, '', record).sort())
    if (form === stored || keysOf(form) === keysOf(stored)) return { form }
    const problem = `the schema reads ${index.fields.join(' or ')} differently from how it is stored; migrate() stores it as it reads`
    return { form, problem }
  }

  #encode(value: Input): string | Promise<string> {
    const text = this.#codec.encode(value)
    return isPromise(text) ? text.then(checkDepth) : checkDepth(text)
  }

  #unreadable(id: string, error: unknown): unknown {
    if (!(error instanceof FlotillaError) || error.code !== 'INVALID_VALUE') return error
    const hint =
      "correct it with migrate or put, or delete it with del; list, scan, count and watch take onInvalid: 'skip'"
    const details = { ...this.#layout.details, ids: [id] }
    const value = { ...error, message: error.message, reason: 'invalid-record', hint, details } as const
    return new FlotillaError(value, { cause: error.cause })
  }
}

export function isUnreadable(error: unknown): boolean {
  return error instanceof FlotillaError && error.code === 'INVALID_VALUE' && error.reason === 'invalid-record'
}

/** Validates the result of a caller's function. */
function resultOf<Result>(call: string, oldText: string, value: Result): Result {
  if (isPromise(value)) {
    // The error below replaces its result.
    value.then(undefined, () => {})
    throw invalidArgument(`the function of ${call} must be synchronous`, 'to read other data, use db.transact')
  }
  if (value === undefined || !/^\s*\{/.test(oldText)) return value
  const { toJSON } = Object(value)
  const json: unknown = typeof toJSON === 'function' ? toJSON.call(value) : value
  if (isJsonObject(json) && !JSON.isRawJSON(json)) return value
  throw invalidArgument(
    `the function of ${call} must return the whole record, which is an object`,
    'return { ...old, field: value }; to store something else, use put',
  )
}

function messageOf(error: unknown): string {
  if (error instanceof FlotillaError) return error.message
  throw error
}

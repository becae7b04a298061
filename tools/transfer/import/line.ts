/** Parses and validates one line of an import, with specific errors for common mistakes. */
import { isCount, LIMITS } from '../../../src/base/index.ts'
import type { Put } from '../batches.ts'
import { hasTooManyParts, InvalidLineError, type Line, RECORDS_HINT, TOO_LARGE } from './line-file.ts'

const FIELDS = new Set(['key', 'keyEncoding', 'value', 'encoding', 'expiresIn', 'ttl', 'revision'])
const ETCD_COUNTERS = new Set(['create_revision', 'mod_revision', 'version'])
const CONSUL_FIELDS = new Set(['key', 'flags', 'value', 'namespace', 'partition'])

export interface LineOptions {
  /** Receives reports of ignored fields and ambiguous values. */
  readonly warn?: (message: string) => void
  /** The wall time from which `expiresIn` counts. A `ttl` counts from its write, because a stream may never end. */
  readonly startedMs?: number
}

/** Returns undefined for an empty line. Throws `InvalidLineError`. */
export function putOfLine({ text, number }: Line, { warn, startedMs }: LineOptions = {}): Put | undefined {
  if (text.trim() === '') return undefined
  const refuse = (why: string): InvalidLineError => new InvalidLineError(number, why)
  const line = fromEtcd(parse(text, refuse), refuse)
  if (line.error !== undefined) throw refuse('is an error record from a failed export')
  const { key, value } = line
  if (typeof key !== 'string' || key === '') throw refuse(`must have a non-empty string "key"${RECORDS_HINT}`)
  if (typeof value !== 'string') throw refuse(`must have a string "value"${RECORDS_HINT}`)
  // `consul kv export` writes exactly these fields, with the value in base64.
  const isConsul = typeof line.flags === 'number' && Object.keys(line).every((field) => CONSUL_FIELDS.has(field))
  if (
    typeof line.flags === 'number' &&
    !isConsul &&
    line.encoding === undefined &&
    value !== '' &&
    isCanonicalBase64(value)
  )
    throw refuse('is ambiguous: it has the "flags" of Consul and other fields; add "encoding": "base64" or "utf8"')
  if (warn !== undefined) warnAbout(line, isConsul, warn)
  const isKeyBase64 = isBase64(line.keyEncoding, key, refuse)
  const isValueBase64 = isBase64(isConsul ? 'base64' : line.encoding, value, refuse)
  if (Buffer.byteLength(key, isKeyBase64 ? 'base64' : 'utf8') > LIMITS.keyBytesMax)
    throw refuse(`has a key of more than ${LIMITS.keyBytesMax} bytes`)
  if (Buffer.byteLength(value, isValueBase64 ? 'base64' : 'utf8') > LIMITS.valueBytesMax)
    throw refuse(`has a value of more than ${LIMITS.valueBytesMax} bytes`)
  return {
    kind: 'put',
    key: Buffer.from(key, isKeyBase64 ? 'base64' : 'utf8').toString('latin1'),
    value: Buffer.from(value, isValueBase64 ? 'base64' : 'utf8'),
    condition: { kind: 'none' },
    ttlSeconds: ttlOfLine(line, refuse),
    ttlStartMs: line.expiresIn === undefined ? undefined : startedMs,
  }
}

function warnAbout(line: Fields, isConsul: boolean, warn: (message: string) => void): void {
  for (const [field, content] of Object.entries(line))
    if (!FIELDS.has(field) && !(isConsul && content === 0)) warn(`the field "${field}" is not imported`)
  if (isConsul || 'encoding' in line || 'revision' in line) return
  const value = String(line.value)
  if (value.endsWith('=') && isCanonicalBase64(value))
    warn(
      'values that look like base64 are stored as text, because they have neither "encoding" nor the "flags" of Consul',
    )
}

/** etcdctl writes the key and the value in base64, and omits an empty value. */
function fromEtcd(line: Fields, refuse: (why: string) => InvalidLineError): Fields {
  if (!('mod_revision' in line) || 'encoding' in line || 'keyEncoding' in line) return line
  if ([line.key, line.value].some((text) => typeof text === 'string' && !isCanonicalBase64(text)))
    throw refuse(
      'is ambiguous: it has the "mod_revision" of etcd, but is not in base64; add "encoding": "utf8" if it is text',
    )
  const fields = Object.entries(line).filter(([field]) => !ETCD_COUNTERS.has(field))
  return { value: '', ...Object.fromEntries(fields), keyEncoding: 'base64', encoding: 'base64' }
}

function isCanonicalBase64(text: string): boolean {
  return Buffer.from(text, 'base64').toString('base64') === text
}

/** `expiresIn` is the remaining TTL at export, where 0 means about to expire. A `ttl` of null, 0 or -1 means none. */
function ttlOfLine({ expiresIn, ttl }: Fields, refuse: (why: string) => InvalidLineError): number | undefined {
  if (expiresIn === undefined && (ttl === undefined || ttl === null || ttl === 0 || ttl === -1)) return undefined
  const [field, seconds] = expiresIn === undefined ? ['ttl', ttl] : ['expiresIn', expiresIn]
  if (!isCount(seconds) || seconds > LIMITS.ttlSecondsMax)
    throw refuse(`has an invalid ${field}: it must be a whole number of seconds up to ${LIMITS.ttlSecondsMax}`)
  return Math.max(1, seconds)
}

type Fields = Partial<
  Record<'key' | 'keyEncoding' | 'value' | 'encoding' | 'expiresIn' | 'ttl' | 'flags' | 'error', unknown>
>

function parse(text: string, refuse: (why: string) => InvalidLineError): Fields {
  if (hasTooManyParts(text)) throw refuse(text.trimStart().startsWith('[') ? LIST : TOO_LARGE)
  let line: unknown
  try {
    line = JSON.parse(text)
  } catch (error) {
    // JSON.parse reports the position only in its message.
    const position = / at position ([0-9]+)/.exec(String(error))?.[1]
    const from = position === undefined ? '' : ` at character ${Number(position) + 1}`
    throw refuse(COMMON_MISTAKES.find(({ form }) => form.test(text))?.why ?? `is not valid JSON${from}`)
  }
  if (Array.isArray(line)) throw refuse(LIST)
  if (typeof line !== 'object' || line === null) throw refuse('must be a JSON object')
  return line
}

const LIST = 'is a JSON array; convert it to one object per line with jq -c ".[]"'

/** Recognises other formats that are often passed instead of NDJSON. */
const COMMON_MISTAKES: readonly { readonly form: RegExp; readonly why: string }[] = [
  { form: /^\s*(?:`{3}|~{3})/, why: 'is a Markdown code fence; remove it' },
  { form: /^\s*\[/, why: LIST },
  { form: /^\s*(?:#|\/\/|\/\*)/, why: 'is a comment, which JSON does not allow' },
  { form: /\}[^\S\r]*\r\s*\{/, why: "uses CR line endings; convert them with tr '\\r' '\\n'" },
  { form: /\}\s*,\s*$/, why: 'must not end with a comma' },
  { form: /^\s*\{\s*$/, why: `starts a multi-line object; convert the file with jq -c .${RECORDS_HINT}` },
  { form: /^\s*"?key"?\s*[,;\t]/i, why: 'looks like CSV; the input must have one JSON object per line' },
  {
    form: /^\s*\{[\s\S]*[^}\s]\s*$/,
    why: 'is truncated JSON, possibly from an interrupted export',
  },
]

function isBase64(encoding: unknown, text: string, refuse: (why: string) => InvalidLineError): boolean {
  if (encoding === undefined || encoding === 'utf8') {
    // An unpaired surrogate cannot be encoded as UTF-8.
    if (!text.isWellFormed()) throw refuse('contains an unpaired surrogate')
    return false
  }
  if (encoding !== 'base64') throw refuse('must use the encoding utf8 or base64')
  if (!isCanonicalBase64(text)) throw refuse('has malformed base64')
  return true
}

/** What one line of an import means, and what people are told about one that means nothing. Pure. */
import { isCount, LIMITS } from '../../../src/base/index.ts'
import { type Line, LineFault } from './line-file.ts'

export interface Put {
  readonly op: 'put'
  readonly key: string
  readonly keyEncoding?: 'base64'
  readonly value: string
  readonly encoding?: 'base64'
  readonly ttl?: number
}

const FIELDS = new Set(['key', 'keyEncoding', 'value', 'encoding', 'expiresIn', 'ttl', 'revision'])
const CONSUL_FIELDS = new Set(['key', 'flags', 'value', 'namespace', 'partition'])

/** Returns undefined for an empty line, and reports each field that is not imported. Throws `LineFault`. */
export function putOfLine({ text, number }: Line, onIgnored?: (field: string) => void): Put | undefined {
  if (text.trim() === '') return undefined
  const refuse = (why: string): LineFault => new LineFault(number, why)
  const line = parse(text, refuse)
  if (line.error !== undefined) throw refuse('says that the export before it failed')
  const { key, value } = line
  if (typeof key !== 'string' || key === '') throw refuse('has no key')
  if (typeof value !== 'string') throw refuse('has no value')
  // `consul kv export` writes exactly these fields, with the value in base64.
  const isConsul = typeof line.flags === 'number' && Object.keys(line).every((field) => CONSUL_FIELDS.has(field))
  if (onIgnored !== undefined)
    for (const [field, content] of Object.entries(line))
      if (!FIELDS.has(field) && !(isConsul && content === 0)) onIgnored(field)
  const isKeyBase64 = isBase64(line.keyEncoding, key, refuse)
  const isValueBase64 = isBase64(isConsul ? 'base64' : line.encoding, value, refuse)
  if (Buffer.byteLength(key, isKeyBase64 ? 'base64' : 'utf8') > LIMITS.keyBytesMax)
    throw refuse(`has a key of more than ${LIMITS.keyBytesMax} bytes`)
  if (Buffer.byteLength(value, isValueBase64 ? 'base64' : 'utf8') > LIMITS.valueBytesMax)
    throw refuse(`has a value of more than ${LIMITS.valueBytesMax} bytes`)
  const ttl = ttlOfLine(line, refuse)
  return {
    op: 'put',
    key,
    ...(isKeyBase64 ? { keyEncoding: 'base64' } : {}),
    value,
    ...(isValueBase64 ? { encoding: 'base64' } : {}),
    ...(ttl === undefined ? {} : { ttl }),
  }
}

/** `expiresIn` is the remaining TTL at export, where 0 means about to expire. A `ttl` of null, 0 or -1 means none. */
function ttlOfLine({ expiresIn, ttl }: Fields, refuse: (why: string) => LineFault): number | undefined {
  if (expiresIn === undefined && (ttl === undefined || ttl === null || ttl === 0 || ttl === -1)) return undefined
  const [field, seconds] = expiresIn === undefined ? ['ttl', ttl] : ['expiresIn', expiresIn]
  if (!isCount(seconds) || seconds > LIMITS.ttlSecondsMax)
    throw refuse(`has an invalid ${field}: it must be a whole number of seconds up to ${LIMITS.ttlSecondsMax}`)
  return Math.max(1, seconds)
}

type Fields = Partial<
  Record<'key' | 'keyEncoding' | 'value' | 'encoding' | 'expiresIn' | 'ttl' | 'flags' | 'error', unknown>
>

function parse(text: string, refuse: (why: string) => LineFault): Fields {
  let line: unknown
  try {
    line = JSON.parse(text)
  } catch (error) {
    // JSON.parse rejects in this one way.
    const position = / at position ([0-9]+)/.exec(String(error))?.[1]
    const from = position === undefined ? '' : ` from character ${Number(position) + 1} on`
    throw refuse(MISTAKEN.find(({ form }) => form.test(text))?.why ?? `is not JSON${from}`)
  }
  if (Array.isArray(line)) throw refuse(LIST)
  if (typeof line !== 'object' || line === null) throw refuse('is not a JSON object')
  return line
}

const LIST = 'is a JSON list; import takes one object a line: jq -c ".[]" makes them of it'

/** What people hand over in place of lines of JSON, by how it begins or ends. */
const MISTAKEN: readonly { readonly form: RegExp; readonly why: string }[] = [
  { form: /^\s*(?:`{3}|~{3})/, why: 'belongs to a code block of Markdown; take it out' },
  { form: /^\s*\[/, why: LIST },
  { form: /^\s*(?:#|\/\/|\/\*)/, why: 'is a comment, which JSON does not have' },
  { form: /\}\s*\r\s*\{/, why: "is many lines that end with CR alone; tr '\\r' '\\n' mends them" },
  { form: /\}\s*,\s*$/, why: 'ends with a comma, as items of a list do; every line stands for itself' },
  { form: /^\s*\{\s*$/, why: 'only begins an object; import takes a whole one a line: jq -c . makes them' },
  { form: /^\s*"?key"?\s*[,;\t]/i, why: 'looks like CSV; import takes lines of JSON, as flotilla export writes them' },
  {
    form: /^\s*\{[\s\S]*[^}\s]\s*$/,
    why: 'is not JSON: it breaks off, as the last line of an interrupted export does',
  },
]

function isBase64(encoding: unknown, text: string, refuse: (why: string) => LineFault): boolean {
  if (encoding === undefined || encoding === 'utf8') {
    // Half a pair has no bytes in UTF-8.
    if (!text.isWellFormed()) throw refuse('has half a surrogate pair, which is no character')
    return false
  }
  if (encoding !== 'base64') throw refuse('has an encoding that is neither utf8 nor base64')
  if (Buffer.from(text, 'base64').toString('base64') !== text) throw refuse('has malformed base64')
  return true
}

/** Streams the entries of `consul kv export` and `etcdctl get -w json`, which are single JSON documents of any size. */
import { TextDecoder } from 'node:util'
import type { TextForm } from '../../../src/base/index.ts'
import { hasTooManyParts, InvalidLineError, LINE_BYTES_MAX, type Line, RECORDS_HINT, TOO_LARGE } from './line-file.ts'

export type Exporter = 'consul' | 'etcd'

/** The first fields of an object that are scalars or flat objects, up to one that marks a line of NDJSON. */
const LEADING_FIELDS = /^\s*\{\s*(?:"(?!key"|value")[^"]*"\s*:\s*(?:\{[^{}]*\}|"[^"]*"|[\w.+-]+)\s*(?:,\s*)?)*/

/** Does not depend on the order of fields. Returns undefined for newline-delimited JSON. */
export function exporterOf(head: Uint8Array, form: TextForm): Exporter | undefined {
  const text = new TextDecoder(form.encoding).decode(head)
  if (/^\s*\[/.test(text)) return 'consul'
  const [skipped = ''] = LEADING_FIELDS.exec(text) ?? []
  const rest = text.slice(skipped.length)
  // An export without keys has no `kvs`.
  const isEtcd = /^"kvs"\s*:\s*\[/.test(rest) || (rest.startsWith('}') && skipped.includes('"cluster_id"'))
  return isEtcd ? 'etcd' : undefined
}

/** Yields each entry after the first `skipped` as a line. Offsets are approximate. Throws InvalidLineError. */
export async function* entriesOf(
  chunks: AsyncIterable<Buffer>,
  form: TextForm,
  exporter: Exporter,
  skipped = 0,
): AsyncGenerator<Line> {
  const decoder = new TextDecoder(form.encoding, { fatal: true })
  const splitter = new Splitter(exporter === 'etcd' ? '{[' : '[')
  let number = 0
  let endOffset = 0
  let hasValues = false
  // A keys-only export must not empty existing values, so nothing is yielded before the first value.
  const held: Line[] = []
  for await (const chunk of chunks) {
    endOffset += chunk.length
    for (const text of splitter.push(
      attempt(number + 1, `or a later one is not valid ${form.encoding}`, () =>
        decoder.decode(chunk, { stream: true }),
      ),
    )) {
      if (hasTooManyParts(text)) throw new InvalidLineError(number + 1, TOO_LARGE)
      const entry: object = attempt(++number, 'is not valid JSON', () => JSON.parse(text))
      if ('ModifyIndex' in entry && 'Key' in entry)
        throw new InvalidLineError(number, "is from Consul's HTTP API; import the output of consul kv export instead")
      if (!['flags', 'mod_revision', 'encoding'].some((field) => field in entry))
        throw new InvalidLineError(number, 'key' in entry ? AMBIGUOUS : `must have a "key"${RECORDS_HINT}`)
      hasValues ||= 'value' in entry
      if (number > skipped) held.push({ text, number, endOffset })
      if (hasValues) yield* held.splice(0)
      else if (endOffset > HELD_BYTES_MAX) throw new InvalidLineError(1, KEYS_ONLY)
    }
    if (splitter.outline.length > LINE_BYTES_MAX) throw new InvalidLineError(number + 1, 'is too large')
  }
  const { outline } = splitter
  const document = attempt(number + 1, 'is truncated, or the JSON around the entries is invalid', () =>
    JSON.parse(outline),
  )
  const rest: unknown = exporter === 'etcd' ? (document.kvs ?? []) : document
  if (JSON.stringify(rest) !== (number === 0 ? '[]' : '[{}]'))
    throw new InvalidLineError(1, 'or a later one is not a JSON object')
  if (document.more === true || document.count > number)
    throw new InvalidLineError(number + 1, 'is missing; run etcdctl without --limit or --count-only')
  if (number > 0 && !hasValues) throw new InvalidLineError(1, KEYS_ONLY)
}

const HELD_BYTES_MAX = 64 * 1024 * 1024
const KEYS_ONLY =
  'and all others have no value, as with etcdctl --keys-only; to import empty values, use jq -c ".kvs[]"'
const AMBIGUOUS =
  'of the array is ambiguous: without the "flags" of Consul or the "mod_revision" of etcd, its value may be text or base64; add "encoding", or convert text with jq -c ".[]"'

function attempt<Result>(number: number, why: string, work: () => Result): Result {
  try {
    return work()
  } catch {
    // Decoding and parsing fail only on malformed input.
    throw new InvalidLineError(number, why)
  }
}

/** Cuts out the objects that are directly inside the given opening brackets. */
class Splitter {
  readonly #parents: string
  #open = ''
  #head = ''
  #pending = ''
  #isInString = false
  #isEscaped = false

  constructor(parents: string) {
    this.#parents = parents
  }

  /** The document so far, in which `{}` stands for each run of complete entries. */
  get outline(): string {
    return this.#head + this.#pending
  }

  *push(text: string): Generator<string> {
    let from = 0
    const take = (to: number): string => {
      const taken = this.#pending + text.slice(from, to)
      this.#pending = ''
      from = to
      return taken
    }
    for (let at = 0; at < text.length; at++) {
      const character = text.charAt(at)
      if (this.#isQuoted(character)) continue
      if (character === '{' && this.#open === this.#parents) {
        const gap = take(at)
        if (gap.trim() !== ',') this.#head += `${gap}{}`
      }
      if ('{['.includes(character)) this.#open += character
      else if ('}]'.includes(character)) this.#open = this.#open.slice(0, -1)
      if (character === '}' && this.#open === this.#parents) yield take(at + 1)
    }
    this.#pending += text.slice(from)
  }

  #isQuoted(character: string): boolean {
    if (this.#isEscaped) this.#isEscaped = false
    else if (character === '"') this.#isInString = !this.#isInString
    else this.#isEscaped = this.#isInString && character === '\\'
    return this.#isInString
  }
}

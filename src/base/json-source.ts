/** Finds the source text of JSON values, which parsing would alter: long numbers, `19.90`, key order and white space. */

/** Finds the end of a string, an object or an array, which may arrive in pieces. It does not check the syntax. */
export class JsonScanner {
  /** The deepest nesting so far. */
  depthMax = 0
  /** The characters so far that are neither in a string nor white space. They decide the memory that parsing needs. */
  syntaxChars = 0
  #depth = 0
  #isInString = false
  #isEscaped = false

  /** Returns the position after the value that starts or continues at `from`, or undefined if `text` ends before it. */
  endIn(text: string, from: number): number | undefined {
    for (let at = from; at < text.length; at++) {
      const char = text.charAt(at)
      if (!this.#isInString && char > ' ') this.syntaxChars++
      if (this.#isEscaped) this.#isEscaped = false
      else if (char === '"') this.#isInString = !this.#isInString
      else if (this.#isInString) this.#isEscaped = char === '\\'
      else if (char === '{' || char === '[') this.depthMax = Math.max(this.depthMax, ++this.#depth)
      else if (char === '}' || char === ']') this.#depth--
      if (this.#depth === 0 && !this.#isInString) return at + 1
    }
    return undefined
  }
}

export interface JsonMember {
  readonly name: string
  /** The source of the value, without the white space around it. */
  readonly text: string
  readonly start: number
}

const MEMBER_NAME = /\s*[{,]\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*:\s*/y
const BEFORE_ELEMENT = /\s*[[,]\s*(?![\s\]])/y
const BARE_VALUE = /[^\s,\]}]*/y

/** Yields the members of an object. It ends early if the text is malformed, so the caller must also parse it. */
export function* jsonMembers(object: string): Generator<JsonMember> {
  for (let at: number | undefined = 0; at !== undefined;) {
    const [head, quoted] = matchAt(MEMBER_NAME, object, at) ?? []
    const name = quoted && parseJson(quoted)
    if (head === undefined || typeof name !== 'string') return
    const start: number = at + head.length
    at = endOfValue(object, start)
    if (at !== undefined) yield { name, text: object.slice(start, at), start }
  }
}

/** As `jsonMembers`, for the elements of an array. */
export function* jsonElements(array: string): Generator<Omit<JsonMember, 'name'>> {
  for (let at: number | undefined = 0; at !== undefined;) {
    const head: string | undefined = matchAt(BEFORE_ELEMENT, array, at)?.[0]
    if (head === undefined) return
    const start: number = at + head.length
    at = endOfValue(array, start)
    if (at !== undefined) yield { text: array.slice(start, at), start }
  }
}

function endOfValue(text: string, start: number): number | undefined {
  if (/["[{]/.test(text.charAt(start))) return new JsonScanner().endIn(text, start)
  return start + (matchAt(BARE_VALUE, text, start)?.[0].length ?? 0)
}

/** Of several members with this name, returns the last, as `JSON.parse` does. */
export function jsonMember(object: string, name: string): JsonMember | undefined {
  let found: JsonMember | undefined
  for (const member of jsonMembers(object)) if (member.name === name) found = member
  return found
}

/** Parses valid JSON. An integer beyond 2^53 becomes a bigint, if it is the whole value or a member of it. */
export function parseExactJson(text: string): unknown {
  if (!text.trimStart().startsWith('{')) return exactValue(text)
  return Object.fromEntries(jsonMembers(text).map((member) => [member.name, exactValue(member.text)]))
}

/** Returns undefined if the text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    // Parsing fails only on malformed input.
    return undefined
  }
}

function exactValue(text: string): unknown {
  return /^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text)) ? BigInt(text) : JSON.parse(text)
}

function matchAt(sticky: RegExp, text: string, at: number): RegExpExecArray | null {
  sticky.lastIndex = at
  return sticky.exec(text)
}

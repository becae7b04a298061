/**
 * Works on the tokens of JSON text. Parsing and serialising it would round long numbers, reorder numeric names, drop
 * repeated ones and rewrite escapes.
 */

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^\s{}[\],:"]+/g

/** Returns the browser's description of the syntax error, or undefined for valid JSON. */
export function jsonProblem(text: string): string | undefined {
  try {
    JSON.parse(text)
    return undefined
  } catch (error) {
    return (error as SyntaxError).message
  }
}

/** Returns one member of a document that any client can overwrite, or undefined if it is not valid JSON. */
export function memberOf(json: string | undefined, name: string): unknown {
  if (json === undefined || jsonProblem(json) !== undefined) return undefined
  return (JSON.parse(json) as Record<string, unknown> | null)?.[name]
}

/** Changes only the white space between the tokens of valid JSON. Stops once the result exceeds `charsMax`. */
export function indented(json: string, charsMax: number): string {
  let text = ''
  let depth = 0
  let previous = ''
  for (const [token] of json.matchAll(TOKEN)) {
    if (text.length > charsMax) break
    if (isClosing(token)) depth--
    if (previous === ',' || isOpening(previous) !== isClosing(token)) text += `\n${'  '.repeat(depth)}`
    text += token === ':' ? ': ' : token
    if (isOpening(token)) depth++
    previous = token
  }
  return text
}

/**
 * Returns the source text of each member of a valid object by its name, or of each element of an array by its index. It
 * reads megabytes with each refresh, so it allocates nothing for the tokens that it skips.
 */
export function sourcesOf(json: string): Map<string | number, string> {
  const sources = new Map<string | number, string>()
  let depth = 0
  let start = 0
  let name: string | undefined
  for (let index = 0; index < json.length; index++) {
    const token = json.charAt(index)
    if (token === '"') index = closingQuoteOf(json, index)
    if (isOpening(token) && depth++ === 0) start = index + 1
    const isEnd = isClosing(token) && --depth === 0
    if (!isEnd && (depth !== 1 || (token !== ',' && token !== ':'))) continue
    const source = json.slice(start, index).trim()
    if (token === ':') name = JSON.parse(source) as string
    else if (source !== '') sources.set(name ?? sources.size, source)
    start = index + 1
  }
  return sources
}

/** Writes an object whose members are given as JSON text. Omits those that are undefined. */
export function objectOf(members: readonly (readonly [name: string, json: string | undefined])[]): string {
  const written = members.flatMap(([name, json]) => (json === undefined ? [] : [`${JSON.stringify(name)}:${json}`]))
  return `{${written.join()}}`
}

function closingQuoteOf(json: string, opening: number): number {
  let index = opening + 1
  while (index < json.length && json[index] !== '"') index += json[index] === '\\' ? 2 : 1
  return index
}

function isOpening(token: string): boolean {
  return token === '{' || token === '['
}

function isClosing(token: string): boolean {
  return token === '}' || token === ']'
}

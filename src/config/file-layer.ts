/**
 * Reads a YAML or JSON configuration file into assignments with locations, and reports unknown keys. Values are
 * validated later, together with the other sources.
 */
import { isAlias, isMap, isNode, isScalar, LineCounter, type Node, parseDocument, type YAMLMap } from 'yaml'
import { z } from 'zod'
import type { Assignment, Layer, SourceLocation } from './assignment.ts'
import { configSchema } from './schema.ts'
import { unknownKey } from './unknown-key.ts'

type YamlDocument = ReturnType<typeof parseDocument>

/** `fileName` is used only in messages. */
export function readFileLayer(text: string, fileName: string): Layer {
  const lines = new LineCounter()
  // A lone CR is a line break (YAML 1.2 §5.4), but the parser does not support it.
  const document = parseDocument(text.replace(/\r(?!\n)/g, '\n'), { lineCounter: lines, prettyErrors: false })
  const at = (offset: number): SourceLocation => {
    const { line, col } = lines.linePos(offset)
    return { text: `${fileName}:${line}:${col}`, line }
  }
  for (const { form, reason } of FOREIGN_FORMS) {
    const found = form.exec(text)
    if (found === null) continue
    const location = at(found.index + (found[1] ?? '').length)
    // The parser's own errors would be misleading here.
    return { assignments: [], errors: [`${location.text}: line ${location.line} ${reason}`] }
  }
  if (document.errors.length > 0) {
    // One mistake can cause several errors, so keep only the first on each line.
    const errorsByLine = new Map<number | undefined, string>()
    for (const { pos, message } of document.errors) {
      const location = at(pos[0])
      if (errorsByLine.has(location.line)) continue
      errorsByLine.set(
        location.line,
        `${location.text}: line ${location.line} is not valid YAML: ${withoutQuotes(message)}`,
      )
    }
    return { assignments: [], errors: [...errorsByLine.values()] }
  }
  const reader = new FileReader(document, at)
  reader.readSection(configSchema, document.contents, '')
  return reader
}

/** Artefacts of copying from a web page. The error is located after the first capture group. */
const FOREIGN_FORMS: readonly { readonly form: RegExp; readonly reason: string }[] = [
  {
    form: /^([^\S\r\n\u2028\u2029]*)(?:`{3,}|~{3,})/m,
    reason: 'is a Markdown code fence; remove it',
  },
  {
    // Matches in indentation or directly after a key.
    form: /^( *(?:- )?(?:[A-Za-z]+:)?)[\u00a0\u2000-\u200b\u202f\u205f\u3000]/m,
    reason: 'has a no-break space; replace it with a plain space',
  },
]

/** Removes source text quoted by the parser, which could contain a secret. */
function withoutQuotes(message: string): string {
  return message.replace(/: ".*$/s, '')
}

class FileReader implements Layer {
  readonly assignments: Assignment[] = []
  readonly errors: string[] = []
  readonly #document: YamlDocument
  readonly #at: (offset: number) => SourceLocation

  constructor(document: YamlDocument, at: (offset: number) => SourceLocation) {
    this.#document = document
    this.#at = at
  }

  /** `name` is the section's name, or empty for the root. An empty section is allowed. */
  readSection(section: z.ZodObject, content: Node | null, name: string): void {
    const node = this.#resolved(content)
    if (node === null || (isScalar(node) && node.value === null)) return
    const keys = Object.keys(section.shape)
    if (!isMap(node)) {
      const location = this.#locationOf(node)
      const description = name === '' ? 'the file' : `${name} on line ${location.line}`
      this.errors.push(`${location.text}: ${description} must be a map with keys from ${keys.join(', ')}`)
      return
    }
    for (const { key, value } of node.items) {
      const keyNode = this.#resolved(isNode(key) ? key : null)
      const word = isScalar(keyNode) ? String(keyNode.value) : ''
      const child = Object.hasOwn(section.shape, word) ? section.shape[word] : undefined
      const childName = name === '' ? word : `${name}.${word}`
      const content = isNode(value) ? value : null
      if (child === undefined) this.errors.push(unknownKey(this.#locationOf(keyNode ?? node), name, word, keys))
      else if (child instanceof z.ZodObject) this.readSection(child, content, childName)
      else this.#assign(childName, content, keyNode ?? node)
    }
  }

  #assign(name: string, content: Node | null, key: Node): void {
    const location = this.#locationOf(content ?? key)
    try {
      const value: unknown = content === null ? null : content.toJS(this.#document)
      const locationOf = (path: readonly PropertyKey[]): SourceLocation =>
        this.#locationOf(this.#descend(content, path) ?? key)
      const locationOfKey = (path: readonly PropertyKey[], word: string): SourceLocation => {
        const map = this.#descend(content, path)
        const pair = isMap(map) ? map.items.find((item) => isScalar(item.key) && item.key.value === word) : undefined
        return isNode(pair?.key) ? this.#locationOf(pair.key) : locationOf(path)
      }
      this.assignments.push({ name, value, source: 'file', location, locationOf, locationOfKey })
    } catch (error) {
      // The parser throws ReferenceError if alias expansion exceeds its limit.
      if (!(error instanceof ReferenceError)) throw error
      this.errors.push(`${location.text}: ${name} on line ${location.line} has too many aliases`)
    }
  }

  /** Returns the deepest existing node along the path. */
  #descend(content: Node | null, path: readonly PropertyKey[]): Node | null {
    let node = this.#resolved(content)
    for (const step of path) {
      if (node === null || !('get' in node)) return node
      const next = (node as YAMLMap).get(step, true) as unknown
      if (!isNode(next)) return node
      node = this.#resolved(next)
    }
    return node
  }

  #resolved(node: Node | null): Node | null {
    return isAlias(node) ? (node.resolve(this.#document) ?? null) : node
  }

  #locationOf(node: Node): SourceLocation {
    return this.#at(node.range?.[0] ?? 0)
  }
}

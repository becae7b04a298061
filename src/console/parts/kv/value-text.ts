/** Displays a value as text, JSON or hex. A long value is cut only after it has been decoded as a whole. */
import { type Child, h } from '../../dom/node.ts'
import { bytes as size } from '../format.ts'
import { indented, jsonProblem } from './json-text.ts'
import { hexDump, INVISIBLE, utf8Text, visible } from './keys.ts'

export type Form = 'text' | 'json' | 'hex'

export const FORMS = [
  { value: 'text', label: 'Text' },
  { value: 'json', label: 'JSON' },
  { value: 'hex', label: 'Hex' },
] as const

/** In characters, or in bytes for hex. */
const SHOWN_MAX = 64 * 1024
const PREVIEW_CHARS = 200

/** Line feeds, tabs and the joiners within an emoji have a visible effect. */
const HIDDEN = new RegExp(
  String.raw`((?:(?![\n\t]|(?<=\p{ExtPict})\ufe0f|(?<=[\p{ExtPict}\p{EMod}]\ufe0f?)\u200d\p{ExtPict})${INVISIBLE.source})+)`,
  'u',
)

export function bestForm(bytes: Uint8Array): Form {
  const text = utf8Text(bytes)
  if (text === undefined) return 'hex'
  return /^\s*[[{]/.test(text) && jsonProblem(text) === undefined ? 'json' : 'text'
}

/** Returns undefined if the bytes are invalid in this form. */
export function formed(
  bytes: Uint8Array,
  form: Form,
): { readonly text: string; readonly isWhole: boolean } | undefined {
  if (form === 'hex') return { text: hexDump(bytes, SHOWN_MAX), isWhole: bytes.length <= SHOWN_MAX }
  const stored = utf8Text(bytes)
  if (stored === undefined || (form === 'json' && jsonProblem(stored) !== undefined)) return undefined
  const text = form === 'json' ? indented(stored, SHOWN_MAX) : stored
  return { text: beginning(text, SHOWN_MAX), isWhole: text.length <= SHOWN_MAX }
}

export function valueNodes(bytes: Uint8Array, form: Form): Child {
  const shown = formed(bytes, form)
  if (shown === undefined) return h('p.muted', `The value is not valid ${form === 'json' ? 'JSON' : 'UTF-8'}.`)
  return [
    h(
      'pre.stored',
      { class: form, tabindex: '0', 'aria-label': 'Value' },
      shown.text === '' ? h('span.muted', 'empty') : marked(shown.text),
    ),
    !shown.isWhole && h('p.muted', 'Only the beginning is shown.'),
  ]
}

/** Replaces hidden characters with highlighted escapes, which differ from the same escapes in the text itself. */
export function marked(text: string): Child {
  return text.split(HIDDEN).map((part, i) => (i % 2 === 0 ? part !== '' && part : h('mark', visible(part))))
}

export function hasHidden(text: string): boolean {
  return HIDDEN.test(text)
}

/** One line with the beginning of a value from a JSON response. */
export function previewOf(value: string, encoding?: string): string {
  if (encoding === 'base64') return `binary, ${size(atob(value).length)}`
  return visible(beginning(value, PREVIEW_CHARS)) + (value.length > PREVIEW_CHARS ? '…' : '')
}

/** Never ends within a surrogate pair. */
function beginning(text: string, charsMax: number): string {
  return text.slice(0, (text.codePointAt(charsMax - 1) ?? 0) > 0xffff ? charsMax - 1 : charsMax)
}

/**
 * A value that is being edited. The editor holds the stored text itself, also for JSON, so every byte that the user does
 * not touch is saved as it was.
 */
import { type Child, h, type Properties, type VirtualNode } from '../../dom/node.ts'
import { choices, textOf } from '../components.ts'
import { ExactText } from './exact-text.ts'
import { jsonProblem } from './json-text.ts'
import { compareKeys, hexBytes, hexText, utf8Bytes, utf8Text, visible } from './keys.ts'
import { FORMS, type Form, hasHidden } from './value-text.ts'

const TTL_SECONDS_MAX = 1_000_000_000

interface Encoded {
  /** Undefined for invalid hex. */
  readonly bytes: Uint8Array<ArrayBuffer> | undefined
  readonly value: Uint8Array<ArrayBuffer> | string
}

export class Draft {
  readonly #original: Uint8Array
  #form: Form
  #content: ExactText
  #ttl = ''
  /** Encoding a large value is too slow for every frame. */
  #cached: (Encoded & { readonly text: string; readonly form: Form }) | undefined

  /** Bytes that are not UTF-8 are edited as hex, whatever the form. */
  constructor(bytes: Uint8Array, form: Form) {
    this.#original = bytes
    const text = form === 'hex' ? undefined : utf8Text(bytes)
    this.#form = text === undefined ? 'hex' : form
    this.#content = new ExactText(text ?? hexText(bytes))
  }

  get isChanged(): boolean {
    const { bytes } = this.#encoded
    return bytes === undefined || compareKeys(bytes, this.#original) !== 0
  }

  /** The bytes to store, or a validation message. */
  get value(): Uint8Array<ArrayBuffer> | string {
    return this.#encoded.value
  }

  /** The TTL of a new key in seconds, or a validation message. */
  get ttl(): number | undefined | string {
    const text = this.#ttl.trim()
    if (text === '') return undefined
    if (/^[1-9]\d*$/.test(text) && Number(text) <= TTL_SECONDS_MAX) return Number(text)
    return `The TTL must be a whole number of seconds from 1 to ${TTL_SECONDS_MAX}.`
  }

  get #encoded(): Encoded {
    const [{ text }, form] = [this.#content, this.#form]
    if (this.#cached?.text !== text || this.#cached.form !== form) this.#cached = { text, form, ...encode(text, form) }
    return this.#cached
  }

  /** `isNew` adds the field of the TTL. */
  render({ isNew, takesFocus }: { readonly isNew: boolean; readonly takesFocus: boolean }): Child {
    const isText = this.#form !== 'hex'
    const breaks = isText ? this.#content.breakNames : []
    const problem = [this.value, isNew && this.ttl].find((each) => typeof each === 'string')
    return h(
      'div.editor',
      { key: 'editor' },
      h(
        'div.row',
        choices<Form>('Edited as', FORMS, this.#form, (form) => this.#switchTo(form)),
        breaks.length > 0 && h('span.muted', `Line breaks: ${breaks.join(' and ')}`),
      ),
      textArea(this.#content, { rows: 14, 'aria-label': 'New value' }, takesFocus),
      isText &&
        hasHidden(this.#content.shown) &&
        h('p.muted', 'The value has characters that are invisible here or reorder the text. Hex shows them.'),
      isNew &&
        h(
          'label.field',
          h('span', 'TTL in seconds'),
          h('input', {
            type: 'text',
            inputmode: 'numeric',
            placeholder: 'none',
            value: this.#ttl,
            oninput: (event: Event) => {
              this.#ttl = textOf(event)
            },
          }),
        ),
      problem !== undefined && h('p.notice.warn', problem),
    )
  }

  /** Does nothing if the content cannot be expressed in that form. */
  #switchTo(form: Form): void {
    const { bytes } = this.#encoded
    const text = bytes && (form === 'hex' ? hexText(bytes) : utf8Text(bytes))
    if (text === undefined) return
    this.#form = form
    // Equal text keeps the history of its text area.
    if (text !== this.#content.text) this.#content = new ExactText(text)
  }
}

function encode(text: string, form: Form): Encoded {
  const bytes = form === 'hex' ? hexBytes(text) : utf8Bytes(text)
  const problem = form === 'json' ? jsonProblem(text) : undefined
  if (problem !== undefined) return { bytes, value: `Invalid JSON: ${visible(problem)}` }
  return { bytes, value: bytes ?? 'The value must consist of pairs of hex digits.' }
}

export function textArea(content: ExactText, properties: Properties, takesFocus: boolean): VirtualNode {
  return h('textarea', {
    ...properties,
    spellcheck: 'false',
    autocapitalize: 'off',
    autocorrect: 'off',
    value: content.shown,
    // `autofocus` works only once per document.
    mounted: (element) => {
      const area = element as HTMLTextAreaElement
      if (takesFocus) area.focus()
      return undefined
    },
    onpaste: (event: ClipboardEvent) => content.paste(event.clipboardData?.getData('text/plain') ?? ''),
    oninput: (event: InputEvent) =>
      content.edit(textOf(event), (event.target as HTMLTextAreaElement).selectionEnd, event.inputType),
  })
}

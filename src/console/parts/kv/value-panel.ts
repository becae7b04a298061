/**
 * Displays and edits one value as text, JSON or hex. A draft survives refreshes, and saving it fails if the key has
 * changed since editing began.
 */
import { asFailure, bytesOf, type Failure } from '../../api/client.ts'
import { readData, type Staleness } from '../../api/reads.ts'
import type { Context } from '../../app/page.ts'
import { link } from '../../app/route.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { type Action, act } from '../actions/action.ts'
import { type Before, deleteAction, saveAction, uploadAction } from '../actions/key-actions.ts'
import { button, choices, facts, failureNotice, staleNotice, textOf } from '../components.ts'
import { bytes as size } from '../format.ts'
import { fileNameOf } from './file-name.ts'
import { type ChosenFile, saveFile, uploadButton } from './files.ts'
import { hexBytes, hexDump, hexText, keyPath, keyText, percentText, utf8Bytes, utf8Text } from './keys.ts'

type Form = 'text' | 'json' | 'hex'

/** Larger values are truncated for display and cannot be edited. */
const SHOWN_BYTES_MAX = 64 * 1024

interface Stored {
  readonly bytes: Uint8Array<ArrayBuffer>
  readonly revision: number
  /** The remaining TTL in seconds, if any. */
  readonly expiresIn: number | undefined
  readonly shard: string
  readonly epoch: string
}

interface Draft {
  readonly basedOn: Stored
  form: Form
  text: string
}

export class ValuePanel {
  readonly key: Uint8Array<ArrayBuffer>
  readonly #context: Context
  readonly #changed: () => void
  #stored: Stored | undefined
  /** Set if the value came from a stale read. */
  #old: Staleness | undefined
  #isAbsent = false
  #failure: Failure | undefined
  #form: Form | undefined
  #draft: Draft | undefined
  /** Why the last selected file was rejected. */
  #rejection: string | undefined

  /** `changed` is called after a save or delete. */
  constructor(context: Context, key: Uint8Array<ArrayBuffer>, changed: () => void) {
    this.#context = context
    this.key = key
    this.#changed = changed
  }

  async refresh(): Promise<void> {
    try {
      const { answer, old } = await readData(this.#context.client, keyPath(this.key), '*/*')
      const expiresIn = answer.headers.get('Flotilla-Expires-In')
      this.#stored = {
        bytes: await bytesOf(answer),
        revision: Number(answer.headers.get('Flotilla-Revision')),
        expiresIn: expiresIn === null ? undefined : Number(expiresIn),
        shard: answer.headers.get('Flotilla-Shard') ?? '',
        epoch: answer.headers.get('Flotilla-Epoch') ?? '',
      }
      this.#old = old
      this.#isAbsent = false
      this.#failure = undefined
    } catch (error) {
      const failure = asFailure(error)
      this.#isAbsent = failure.code === 'KEY_NOT_FOUND'
      this.#failure = this.#isAbsent ? undefined : failure
      if (this.#isAbsent) this.#stored = undefined
    }
    this.#context.redraw()
  }

  render(): Child {
    const stored = this.#stored
    return h(
      'div.value-panel',
      {
        key: percentText(this.key),
        // The panel may open off-screen, in a long list or on a phone.
        mounted: (element) => {
          ;(element as HTMLElement).scrollIntoView({ block: 'nearest' })
          return undefined
        },
      },
      h('h2', h('code', keyText(this.key))),
      this.#failure !== undefined && failureNotice(this.#failure),
      this.#old !== undefined && this.#failure === undefined && !this.#isAbsent && staleNotice(this.#old),
      this.#isAbsent && [
        h('p.empty', 'The key does not exist.'),
        h(
          'div.row',
          this.#upload((file) => uploadAction(this.key, file, this.#changed)),
        ),
      ],
      this.#rejection !== undefined && h('p.notice.warn', { role: 'alert' }, this.#rejection),
      stored !== undefined && this.#render(stored),
    )
  }

  #render(stored: Stored): Child {
    const draft = this.#draft
    return [
      facts(
        ['Revision', stored.revision],
        ...(stored.expiresIn === undefined ? [] : [['Expires in', `${stored.expiresIn} s`] as const]),
        ['Size', size(stored.bytes.length)],
        ['Shard', h('a', { href: link('shards', stored.shard) }, stored.shard)],
      ),
      draft === undefined ? this.#view(stored) : this.#editor(stored, draft),
    ]
  }

  #view(stored: Stored): Child {
    const form = this.#form ?? bestForm(stored.bytes)
    const shownBytes = stored.bytes.subarray(0, SHOWN_BYTES_MAX)
    const isWhole = shownBytes.length === stored.bytes.length
    const text = formed(shownBytes, form)
    return [
      h(
        'div.row',
        this.#choices(form, (chosen) => {
          this.#form = chosen
        }),
        button('Edit', () => this.#edit(stored, form), { disabled: !isWhole }),
        button('Download', () => saveFile(stored.bytes, fileNameOf(keyText(this.key)))),
        this.#upload((file) => saveAction(this.key, file.bytes, beforeOf(stored), this.#changed, file.name)),
        button('Delete …', () => act(this.#context, deleteAction(this.key, stored.revision, this.#changed))),
      ),
      text === undefined
        ? h('p.muted', form === 'json' ? 'The value is not valid JSON.' : 'The value is not valid UTF-8.')
        : h(
            'pre.stored',
            { class: form, tabindex: '0', 'aria-label': 'Value' },
            text === '' ? h('span.muted', 'empty') : text,
          ),
      !isWhole &&
        h(
          'p.muted',
          `Showing the first ${size(SHOWN_BYTES_MAX)}. To edit a larger value, download it and upload the changed file.`,
        ),
    ]
  }

  /** The upload is conditional on the revision that was displayed when the button was pressed. */
  #upload(actionOf: (file: ChosenFile) => Action): VirtualNode {
    return uploadButton('Upload …', (file) => {
      this.#rejection = typeof file === 'string' ? file : undefined
      if (typeof file !== 'string') act(this.#context, actionOf(file))
      this.#context.redraw()
    })
  }

  #choices(form: Form, choose: (form: Form) => void): VirtualNode {
    return choices<Form>(
      'Shown as',
      [
        { value: 'text', label: 'Text' },
        { value: 'json', label: 'JSON' },
        { value: 'hex', label: 'Hex' },
      ],
      form,
      choose,
    )
  }

  #edit(stored: Stored, form: Form): void {
    const possible = formed(stored.bytes, form) === undefined ? bestForm(stored.bytes) : form
    this.#draft = { basedOn: stored, form: possible, text: editable(stored.bytes, possible) }
  }

  #editor(stored: Stored, draft: Draft): Child {
    const value = draftBytes(draft)
    const { basedOn } = draft
    const isOutdated = basedOn.revision !== stored.revision
    return [
      this.#choices(draft.form, (form) => {
        if (value instanceof Uint8Array && formed(value, form) !== undefined) {
          draft.form = form
          draft.text = editable(value, form)
        }
      }),
      h('textarea', {
        rows: 14,
        spellcheck: 'false',
        autofocus: true,
        'aria-label': 'New value',
        value: draft.text,
        oninput: (event: Event) => {
          draft.text = textOf(event)
        },
      }),
      typeof value === 'string' && h('p.notice.warn', value),
      isOutdated &&
        h(
          'p.notice.warn',
          `The key changed from revision ${basedOn.revision} to ${stored.revision} while you were editing, so saving will fail.`,
        ),
      h(
        'div.row',
        button('Save …', () => value instanceof Uint8Array && this.#save(draft, value), {
          class: 'primary',
          disabled: typeof value === 'string',
        }),
        button('Discard', () => {
          this.#draft = undefined
        }),
      ),
    ]
  }

  #save({ basedOn }: Draft, value: Uint8Array<ArrayBuffer>): void {
    act(
      this.#context,
      saveAction(this.key, value, beforeOf(basedOn), () => {
        this.#draft = undefined
        this.#changed()
      }),
    )
  }
}

function beforeOf({ bytes, revision, expiresIn }: Stored): Before {
  return { bytes: bytes.length, revision, expiresIn }
}

function bestForm(bytes: Uint8Array): Form {
  const text = utf8Text(bytes)
  if (text === undefined) return 'hex'
  return /^\s*[[{]/.test(text) && formed(bytes, 'json') !== undefined ? 'json' : 'text'
}

/** Returns undefined if the bytes are invalid in this format. */
function formed(bytes: Uint8Array, form: Form): string | undefined {
  if (form === 'hex') return hexDump(bytes, SHOWN_BYTES_MAX)
  const text = utf8Text(bytes)
  if (text === undefined || form === 'text') return text
  try {
    return JSON.stringify(JSON.parse(text), null, 2)
  } catch {
    // Not JSON.
    return undefined
  }
}

function editable(bytes: Uint8Array, form: Form): string {
  return form === 'hex' ? hexText(bytes) : (formed(bytes, form) ?? '')
}

/** Returns a draft's bytes, or a validation message. */
function draftBytes({ form, text }: Draft): Uint8Array<ArrayBuffer> | string {
  switch (form) {
    case 'text':
      return utf8Bytes(text)
    case 'hex':
      return hexBytes(text) ?? 'The value must consist of pairs of hex digits.'
    case 'json':
      try {
        JSON.parse(text)
      } catch (error) {
        // The browser's message locates the syntax error.
        return `Invalid JSON: ${String(error instanceof Error ? error.message : error)}`
      }
      return utf8Bytes(text)
  }
}

/** The form of a new key, or of a new record of a collection. */
import type { Context } from '../../app/page.ts'
import { type Child, h } from '../../dom/node.ts'
import { createAction } from '../actions/key-actions.ts'
import { collectionNode } from '../collection/descriptions.ts'
import { nameOf } from '../collection/names.ts'
import { button } from '../components.ts'
import { Draft, textArea } from './draft.ts'
import { ExactText } from './exact-text.ts'
import { utf8Bytes } from './keys.ts'
import { mayDrop, type Panel, panelFrame, type Write, Writer } from './panel.ts'

export interface NewPanelOptions {
  /** The start of the key, or the `NAME/` of the collection. */
  readonly prefix: string
  readonly isRecord: boolean
  created(key: Uint8Array): void
  cancelled(): void
}

export class NewPanel implements Panel {
  readonly key = undefined
  readonly #options: NewPanelOptions
  readonly #writer: Writer
  readonly #initialName: string
  readonly #name: ExactText
  readonly #draft: Draft

  constructor(context: Context, options: NewPanelOptions) {
    const { prefix, isRecord } = options
    this.#options = options
    this.#writer = new Writer(context)
    this.#initialName = isRecord ? '' : prefix
    this.#name = new ExactText(this.#initialName)
    this.#draft = isRecord ? new Draft(utf8Bytes('{}'), 'json') : new Draft(new Uint8Array(), 'text')
  }

  get hasDraft(): boolean {
    return this.#draft.isChanged || this.#name.text !== this.#initialName
  }

  refresh(): Promise<void> {
    return Promise.resolve()
  }

  render(): Child {
    const { prefix, isRecord, cancelled } = this.#options
    const label = isRecord ? 'Id' : 'Key'
    // A key can have a pasted line break, but a typed one would be a mistake.
    const onkeydown = (event: KeyboardEvent) => event.key === 'Enter' && !event.isComposing && event.preventDefault()
    return panelFrame(
      `new ${label} ${prefix}`,
      () => true,
      h('h2', isRecord ? ['New record in ', collectionNode(nameOf(utf8Bytes(prefix.slice(0, -1))))] : 'New key'),
      h('label.field', h('span', label), textArea(this.#name, { rows: 1, 'aria-label': label, onkeydown }, true)),
      this.#draft.render({ isNew: true, takesFocus: false }),
      this.#writer.render(),
      h(
        'div.row',
        button('Create …', () => void this.#writer.offer(() => this.#write()), {
          class: 'primary',
          disabled: !this.#write(),
        }),
        button('Discard', () => mayDrop(this) && cancelled()),
      ),
    )
  }

  #write(): Write | undefined {
    const { prefix, isRecord, created } = this.#options
    const { value, ttl } = this.#draft
    if (this.#name.shown === '' || typeof value === 'string' || typeof ttl === 'string') return undefined
    const key = utf8Bytes((isRecord ? `${prefix}id/` : '') + this.#name.text)
    return { key, actionOf: (target) => createAction(target, { bytes: value }, ttl), done: () => created(key) }
  }
}

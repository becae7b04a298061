/**
 * Displays and edits one value. A draft survives refreshes and the deletion of its key, and saving it fails if the key
 * has changed since editing began.
 */
import { asFailure, bytesOf, type Failure } from '../../api/client.ts'
import { readData, type Staleness } from '../../api/reads.ts'
import type { Context } from '../../app/page.ts'
import { link } from '../../app/route.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import type { Action } from '../actions/action.ts'
import { createAction, deleteAction, ownerWarning, saveAction, type Target } from '../actions/key-actions.ts'
import { button, choices, facts, failureNotice, staleNotice } from '../components.ts'
import { bytes as size, span } from '../format.ts'
import { Draft } from './draft.ts'
import { fileNameOf } from './file-name.ts'
import { type ChosenFile, saveFile, uploadButton } from './files.ts'
import { compareKeys, keyPath, keyText, percentText, utf8Text } from './keys.ts'
import { type Owner, ownerOf } from './owner.ts'
import { mayDrop, type Panel, panelFrame, Writer } from './panel.ts'
import { bestForm, FORMS, type Form, formed, valueNodes } from './value-text.ts'

const EDITED_BYTES_MAX = 64 * 1024

interface Stored {
  readonly bytes: Uint8Array<ArrayBuffer>
  readonly revision: number
  /** The remaining TTL in seconds, if any. */
  readonly expiresIn: number | undefined
  readonly shard: string
}

interface Editing {
  readonly basedOn: Stored
  readonly draft: Draft
}

export class ValuePanel implements Panel {
  readonly key: Uint8Array
  readonly #context: Context
  readonly #changed: () => void
  readonly #writer: Writer
  #stored: Stored | undefined
  #owner: Owner | undefined
  /** Set if the value came from a stale read. */
  #old: Staleness | undefined
  #isAbsent = false
  #failure: Failure | undefined
  /** Reads are numbered, so that a slow one cannot replace the result of a later one. */
  #reads = 0
  #shownRead = 0
  #form: Form | undefined
  /** Formatting a large value is too slow for every frame. */
  #formatted: { readonly bytes: Uint8Array; readonly form: Form; readonly nodes: Child } | undefined
  #editing: Editing | undefined
  /** Why the last selected file was rejected. */
  #rejection: string | undefined

  /** `changed` is called after a save or delete. */
  constructor(context: Context, key: Uint8Array, changed: () => void) {
    this.#context = context
    this.key = key
    this.#changed = changed
    this.#writer = new Writer(context)
  }

  get hasDraft(): boolean {
    return this.#editing?.draft.isChanged === true
  }

  async refresh(): Promise<void> {
    const read = ++this.#reads
    const [result, owner] = await Promise.all([
      this.#read().catch(asFailure),
      // Here the owner is only displayed. A write looks it up again.
      ownerOf(this.#context.client, this.key).catch((error: unknown) => asFailure(error) && this.#owner),
    ])
    if (read < this.#shownRead) return
    this.#shownRead = read
    this.#owner = owner
    if ('stored' in result) {
      this.#stored = result.stored
      this.#old = result.old
      this.#isAbsent = false
      this.#failure = undefined
    } else if (result.code === 'KEY_NOT_FOUND') {
      this.#stored = undefined
      this.#isAbsent = true
      this.#failure = undefined
    } else this.#failure = result
    this.#context.redraw()
  }

  async #read(): Promise<{ readonly stored: Stored; readonly old: Staleness | undefined }> {
    const { answer, old } = await readData(this.#context.client, keyPath(this.key), '*/*')
    const expiresIn = answer.headers.get('Flotilla-Expires-In')
    const stored = {
      bytes: await bytesOf(answer),
      revision: Number(answer.headers.get('Flotilla-Revision')),
      expiresIn: expiresIn === null ? undefined : Number(expiresIn),
      shard: answer.headers.get('Flotilla-Shard') ?? '',
    }
    return { stored, old }
  }

  render(): Child {
    const [stored, editing] = [this.#stored, this.#editing]
    return panelFrame(
      percentText(this.key),
      () => this.#editing !== undefined,
      h('h2', h('code', keyText(this.key))),
      this.#failure !== undefined && failureNotice(this.#failure),
      this.#old !== undefined && this.#failure === undefined && !this.#isAbsent && staleNotice(this.#old),
      this.#rejection !== undefined && h('p.notice.warn', { role: 'alert' }, this.#rejection),
      ownerWarning(this.#owner),
      stored !== undefined && this.#facts(stored),
      this.#writer.render(),
      editing !== undefined && this.#editor(editing),
      editing === undefined && stored !== undefined && this.#view(stored),
      editing === undefined &&
        this.#isAbsent && [h('p.empty', 'The key does not exist.'), h('div.row', this.#upload(createAction))],
    )
  }

  #facts({ revision, expiresIn, bytes, shard }: Stored): VirtualNode {
    const collection = this.#owner?.kind === 'record' ? this.#owner.collection : undefined
    const name = collection && utf8Text(collection)
    const href = name && link('data', '', { prefix: `${name}/`, key: percentText(this.key) })
    return facts(
      ['Revision', revision],
      ...(expiresIn === undefined ? [] : [['Expires in', span(expiresIn)] as const]),
      ['Size', size(bytes.length)],
      ['Shard', h('a', { href: link('shards', shard) }, shard)],
      ...(collection === undefined ? [] : [['Collection', h('a', { href }, keyText(collection))] as const]),
    )
  }

  #view(stored: Stored): Child {
    const { bytes, revision } = stored
    const form = this.#form ?? bestForm(bytes)
    const isEditable = bytes.length <= EDITED_BYTES_MAX
    const edit = (): void => {
      this.#editing = { basedOn: stored, draft: new Draft(bytes, formed(bytes, form) ? form : bestForm(bytes)) }
    }
    if (this.#formatted?.form !== form || compareKeys(this.#formatted.bytes, bytes) !== 0)
      this.#formatted = { bytes, form, nodes: valueNodes(bytes, form) }
    return [
      h(
        'div.row',
        choices<Form>('Shown as', FORMS, form, (chosen) => {
          this.#form = chosen
        }),
        button('Edit', edit, { disabled: !isEditable }),
        button('Download', () => saveFile(bytes, fileNameOf(keyText(this.key)))),
        this.#upload((target, file) => saveAction(target, file, stored)),
        button('Delete …', () => void this.#writer.offer(this.key, (to) => deleteAction(to, revision), this.#changed)),
      ),
      this.#formatted.nodes,
      !isEditable &&
        h(
          'p.muted',
          `The editor takes ${size(EDITED_BYTES_MAX)}. To edit a larger value, download it and upload the changed file.`,
        ),
    ]
  }

  /** The upload is conditional on the revision that was displayed when the button was pressed. */
  #upload(actionOf: (target: Target, file: ChosenFile) => Action): VirtualNode {
    return uploadButton('Upload …', (file) => {
      this.#rejection = typeof file === 'string' ? file : undefined
      if (typeof file !== 'string') void this.#writer.offer(this.key, (target) => actionOf(target, file), this.#changed)
      this.#context.redraw()
    })
  }

  #editor(editing: Editing): Child {
    const { basedOn, draft } = editing
    const isNew = this.#isAbsent
    const revision = this.#stored?.revision ?? basedOn.revision
    const isValid = typeof draft.value !== 'string' && !(isNew && typeof draft.ttl === 'string')
    return [
      draft.render({ isNew, takesFocus: true }),
      isNew && h('p.notice.warn', 'The key was deleted or expired while you were editing. You can create it again.'),
      revision !== basedOn.revision &&
        h(
          'p.notice.warn',
          `The key changed from revision ${basedOn.revision} to ${revision} while you were editing, so saving will fail.`,
        ),
      h(
        'div.row',
        { key: 'editing' },
        button(isNew ? 'Create …' : 'Save …', () => this.#save(editing, isNew), {
          class: 'primary',
          disabled: !isValid,
        }),
        button('Discard', () => {
          if (mayDrop(this)) this.#editing = undefined
        }),
      ),
    ]
  }

  #save(editing: Editing, isNew: boolean): void {
    const { value: bytes } = editing.draft
    const ttl = isNew ? editing.draft.ttl : undefined
    if (typeof bytes === 'string' || typeof ttl === 'string') return
    void this.#writer.offer(
      this.key,
      (target) => (isNew ? createAction(target, { bytes }, ttl) : saveAction(target, { bytes }, editing.basedOn)),
      () => {
        // Typing can continue while the dialog is opening, or after it was closed.
        const now = editing.draft.value
        if (this.#editing === editing && typeof now !== 'string' && compareKeys(now, bytes) === 0)
          this.#editing = undefined
        this.#changed()
      },
    )
  }
}

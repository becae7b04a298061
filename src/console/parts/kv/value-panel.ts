/**
 * Displays and edits one value. A draft survives refreshes and the deletion of its key, and replaces only a revision
 * that the user has seen: the one from which editing began, or a later one that is shown beside the draft.
 */
import { asFailure, bytesOf, type Failure, whole } from '../../api/client.ts'
import { readData, type Staleness } from '../../api/reads.ts'
import type { Entry } from '../../api/shapes.ts'
import type { Context } from '../../app/page.ts'
import { mayWrite } from '../../app/rights.ts'
import { link } from '../../app/route.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import type { Action } from '../actions/action.ts'
import {
  createAction,
  deleteAction,
  isStoredAs,
  ownerWarning,
  saveAction,
  type Target,
} from '../actions/key-actions.ts'
import { prefixOf } from '../collection/names.ts'
import { button, choices, facts, failureNotice, keyNode, staleNotice } from '../components.ts'
import { bytes as size, span } from '../format.ts'
import { Draft } from './draft.ts'
import { fileNameOf } from './file-name.ts'
import { type ChosenFile, saveFile, uploadButton } from './files.ts'
import { compareKeys, keyPath, keyText, percentText, utf8Bytes } from './keys.ts'
import { type Owner, ownerOf } from './owner.ts'
import { mayDrop, type Panel, panelFrame, type Write, Writer } from './panel.ts'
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
      this.#endIfSaved(result.stored)
    } else if (result.code === 'KEY_NOT_FOUND') {
      this.#stored = undefined
      this.#isAbsent = true
      this.#failure = undefined
    } else this.#failure = result
    this.#context.redraw()
  }

  /** A save whose response was lost is not a conflict. */
  #endIfSaved({ revision, bytes }: Stored): void {
    if (this.#editing === undefined || !this.hasDraft || revision === this.#editing.basedOn.revision) return
    const { value } = this.#editing.draft
    if (typeof value === 'string' || !isStoredAs(this.#owner, value, bytes)) return
    this.#editing = undefined
    this.#context.showToast(`Your change is stored as revision ${revision}`)
  }

  async #read(): Promise<{ readonly stored: Stored; readonly old: Staleness | undefined }> {
    const known = this.#stored
    // A large value is transferred again only if it has changed.
    if (known !== undefined && known.bytes.length > EDITED_BYTES_MAX) {
      const key = percentText(this.key)
      const { answer, old } = await readData(this.#context.client, `kv?start=${key}&end=${key}%00&keys_only=true`)
      const [entry] = (await whole(answer.json() as Promise<{ readonly items: readonly Entry[] }>)).items
      if (entry?.revision === known.revision) return { stored: { ...known, expiresIn: entry.expiresIn }, old }
    }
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
      h('h2', keyNode(this.key)),
      this.#failure !== undefined && failureNotice(this.#failure),
      this.#old !== undefined && this.#failure === undefined && !this.#isAbsent && staleNotice(this.#old),
      this.#rejection !== undefined && h('p.notice.warn', { role: 'alert' }, this.#rejection),
      ownerWarning(this.#owner),
      stored !== undefined && this.#facts(stored),
      this.#writer.render(),
      editing !== undefined && this.#editor(editing),
      editing === undefined && stored !== undefined && this.#view(stored),
      editing === undefined &&
        this.#isAbsent && [
          h('p.empty', 'The key does not exist.'),
          mayWrite(this.#context.access) && h('div.row', this.#upload(createAction)),
        ],
    )
  }

  #facts({ revision, expiresIn, bytes, shard }: Stored): VirtualNode {
    const record = this.#owner?.kind === 'record' ? this.#owner : undefined
    const prefix = record && prefixOf(record)
    const href = prefix && link('data', '', { prefix, key: percentText(this.key) })
    return facts(
      ['Revision', revision],
      ...(expiresIn === undefined ? [] : [['Expires in', span(expiresIn)] as const]),
      ['Size', size(bytes.length)],
      ['Shard', h('a', { href: link('shards', shard) }, shard)],
      ...(record === undefined ? [] : [['Collection', h('a', { href }, keyText(record.collection))] as const]),
      ...(record?.partition === undefined ? [] : [['Partition', keyText(utf8Bytes(record.partition))] as const]),
    )
  }

  #view(stored: Stored): Child {
    const { bytes, revision } = stored
    const form = this.#form ?? bestForm(bytes)
    const isWritable = mayWrite(this.#context.access)
    const isEditable = bytes.length <= EDITED_BYTES_MAX
    const edit = (): void => {
      this.#editing = { basedOn: stored, draft: new Draft(bytes, formed(bytes, form) ? form : bestForm(bytes)) }
    }
    return [
      h(
        'div.row',
        choices<Form>('Shown as', FORMS, form, (chosen) => {
          this.#form = chosen
        }),
        isWritable && button('Edit', edit, { disabled: !isEditable }),
        button('Download', () => saveFile(bytes, fileNameOf(keyText(this.key)))),
        isWritable && [
          this.#upload((target, file) => saveAction(target, file, stored)),
          button('Delete …', () => this.#offer((target) => deleteAction(target, revision))),
        ],
      ),
      this.#valueNodes(bytes, form),
      isWritable &&
        !isEditable &&
        h(
          'p.muted',
          `The editor takes ${size(EDITED_BYTES_MAX)}. To edit a larger value, download it and upload the changed file.`,
        ),
    ]
  }

  #valueNodes(bytes: Uint8Array, form: Form): Child {
    if (this.#formatted?.form !== form || compareKeys(this.#formatted.bytes, bytes) !== 0)
      this.#formatted = { bytes, form, nodes: valueNodes(bytes, form) }
    return this.#formatted.nodes
  }

  #offer(actionOf: Write['actionOf']): void {
    void this.#writer.offer(() => ({ key: this.key, actionOf, done: this.#changed }))
  }

  /** The upload is conditional on the revision that was displayed when the button was pressed. */
  #upload(actionOf: (target: Target, file: ChosenFile) => Action): VirtualNode {
    return uploadButton('Upload …', (file) => {
      this.#rejection = typeof file === 'string' ? file : undefined
      if (typeof file !== 'string') this.#offer((target) => actionOf(target, file))
      this.#context.redraw()
    })
  }

  #editor(editing: Editing): Child {
    const { basedOn, draft } = editing
    const isNew = this.#isAbsent
    const other = this.#stored?.revision === basedOn.revision ? undefined : this.#stored
    const save = (label: string, replaced: Stored | undefined, className: string, isPossible = true): Child =>
      button(label, () => void this.#writer.offer(() => this.#write(editing, replaced)), {
        class: className,
        disabled: !isPossible || this.#write(editing, replaced) === undefined,
      })
    return [
      draft.render({ isNew, takesFocus: true }),
      isNew && h('p.notice.warn', 'The key was deleted or expired while you were editing. You can create it again.'),
      h(
        'div.row',
        { key: 'editing' },
        isNew ? save('Create …', undefined, 'primary') : save('Save …', basedOn, 'primary', other === undefined),
        button('Discard', () => {
          if (mayDrop(this)) this.#editing = undefined
        }),
      ),
      other !== undefined && [
        h(
          'p.notice.warn',
          { role: 'status' },
          `The key changed while you were editing. Revision ${other.revision} has this value:`,
        ),
        this.#valueNodes(other.bytes, this.#form ?? bestForm(other.bytes)),
        h('div.row', save(`Overwrite revision ${other.revision} …`, other, 'danger')),
      ],
    ]
  }

  /** Creates the key unless a revision is `replaced`. */
  #write(editing: Editing, replaced: Stored | undefined): Write | undefined {
    const { value: bytes } = editing.draft
    const ttl = replaced === undefined ? editing.draft.ttl : undefined
    if (this.#editing !== editing || typeof bytes === 'string' || typeof ttl === 'string') return undefined
    return {
      key: this.key,
      actionOf: (to) =>
        replaced === undefined ? createAction(to, { bytes }, ttl) : saveAction(to, { bytes }, replaced),
      done: () => {
        this.#editing = undefined
        this.#changed()
      },
    }
  }
}

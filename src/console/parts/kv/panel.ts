/** What the panels beside the key list share: their frame, the question before a draft is dropped, and their writes. */
import { asFailure, type Failure } from '../../api/client.ts'
import type { Context } from '../../app/page.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { type Action, act } from '../actions/action.ts'
import type { Target } from '../actions/key-actions.ts'
import { failureNotice } from '../components.ts'
import { scrollIntoSight } from '../scrolling.ts'
import { compareKeys } from './keys.ts'
import { ownerOf } from './owner.ts'

export interface Panel {
  /** Undefined for a key that is being created. */
  readonly key: Uint8Array | undefined
  /** Whether closing the panel would lose input. */
  readonly hasDraft: boolean
  refresh(): Promise<void>
  render(): Child
}

export function mayDrop(panel: Panel | undefined): boolean {
  return panel?.hasDraft !== true || confirm('Discard your unsaved changes?')
}

/** The console's shortcuts are off within the panel while `isEditing` holds. */
export function panelFrame(name: string, isEditing: () => boolean, ...content: readonly Child[]): VirtualNode {
  return h(
    'div.value-panel',
    {
      key: name,
      // The panel may open off-screen, in a long list or on a phone.
      mounted: scrollIntoSight,
      onkeydown: (event: Event) => isEditing() && event.stopPropagation(),
    },
    content,
  )
}

export interface Write {
  readonly key: Uint8Array
  actionOf(target: Target): Action
  done(): void
}

/** Opens the dialog of a write once it is known whether the key is a record. There is no write without that answer. */
export class Writer {
  readonly #context: Context
  #failure: Failure | undefined
  #isAsking = false

  constructor(context: Context) {
    this.#context = context
  }

  /** Typing continues during the lookup, so `current` is called again after it. It returns undefined for no write. */
  async offer(current: () => Write | undefined): Promise<void> {
    if (this.#isAsking) return
    this.#isAsking = true
    this.#failure = undefined
    const place = location.hash
    try {
      for (let write = current(); write !== undefined;) {
        const { key } = write
        const owner = await ownerOf(this.#context.client, key)
        // The user may have moved on meanwhile.
        write = location.hash === place ? current() : undefined
        if (write === undefined || compareKeys(write.key, key) !== 0) continue
        act(this.#context, { ...write.actionOf({ key, owner }), done: write.done })
        break
      }
    } catch (error) {
      this.#failure = asFailure(error)
    }
    this.#isAsking = false
    this.#context.redraw()
  }

  render(): Child {
    return this.#failure !== undefined && failureNotice(this.#failure)
  }
}

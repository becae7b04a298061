/**
 * A stack of modal dialogs. The native `dialog` element traps and restores focus, and closes on Escape. A click beside a
 * dialog does nothing, because a dialog changes its size under the pointer.
 */
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { visible } from '../parts/kv/keys.ts'

export interface Dialog {
  readonly title: string
  /** While true, closing would lose something, so the dialog stays open, even if the page changes. */
  readonly isHeld?: boolean
  render(): Child
  /** Called once, regardless of how the dialog was closed. */
  closed?(): void
}

interface Open {
  readonly id: number
  readonly dialog: Dialog
}

export class Dialogs {
  readonly #redraw: () => void
  #open: readonly Open[] = []
  #count = 0

  constructor(redraw: () => void) {
    this.#redraw = redraw
  }

  get isEmpty(): boolean {
    return this.#open.length === 0
  }

  get isHeld(): boolean {
    return this.#open.some(({ dialog }) => dialog.isHeld)
  }

  show(dialog: Dialog): void {
    this.#count++
    this.#open = [...this.#open, { id: this.#count, dialog }]
    this.#redraw()
  }

  close(dialog: Dialog): void {
    const found = this.#open.find((each) => each.dialog === dialog)
    if (found === undefined || dialog.isHeld) return
    this.#open = this.#open.filter((each) => each !== found)
    dialog.closed?.()
    this.#redraw()
  }

  closeAll(): void {
    for (const { dialog } of this.#open) this.close(dialog)
  }

  render(): Child {
    return this.#open.map((open) => this.#frame(open))
  }

  #frame({ id, dialog }: Open): VirtualNode {
    const close = (): void => this.close(dialog)
    return h(
      'dialog',
      {
        key: `dialog-${id}`,
        'aria-labelledby': `dialog-${id}`,
        mounted: (element) => {
          ;(element as HTMLDialogElement).showModal()
          return undefined
        },
        // Browsers do not let a page refuse a repeated Escape, so a held dialog is opened again.
        onclose: (event: Event) => (dialog.isHeld ? (event.target as HTMLDialogElement).showModal() : close()),
      },
      h(
        'div.dialog',
        h(
          'header',
          h('h2', { id: `dialog-${id}` }, visible(dialog.title)),
          h('button.quiet', { type: 'button', 'aria-label': 'Close', disabled: dialog.isHeld, onclick: close }, '✕'),
        ),
        dialog.render(),
      ),
    )
  }
}

/**
 * The first click of a double click can open, change or close a dialog. The second must not then operate whatever has
 * appeared under the pointer.
 */
export function confineDoubleClicks(): void {
  let first: Element | null = null
  const confine = (event: MouseEvent): void => {
    const control = (event.target as Element).closest('a, button, label, input')
    if (event.detail <= 1) first = control
    else if (control !== first) {
      event.preventDefault()
      event.stopPropagation()
    }
  }
  document.addEventListener('click', confine, { capture: true })
}

/** A copy-to-clipboard button. It is omitted outside secure contexts, where the clipboard API is unavailable. */
import type { Context } from '../app/page.ts'
import type { Child } from '../dom/node.ts'
import { button } from './components.ts'

export function copyButton(text: string, context: Context): Child {
  if (!('clipboard' in navigator)) return null
  return button(
    'Copy',
    () => {
      navigator.clipboard.writeText(text).then(
        () => context.showToast('Copied'),
        () => context.showToast('Clipboard access was denied'),
      )
    },
    { class: 'quiet' },
  )
}

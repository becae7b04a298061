/** Downloads through fetch, because a plain link cannot send the token. */
import { asFailure } from '../api/client.ts'
import type { Context } from '../app/page.ts'
import type { VirtualNode } from '../dom/node.ts'
import { button } from './components.ts'
import { saveFile } from './kv/files.ts'

export function downloadButton(text: string, path: string, name: string, context: Context): VirtualNode {
  return button(text, () => void download(path, name, context))
}

async function download(path: string, name: string, context: Context): Promise<void> {
  try {
    const { answer, bytes } = await context.client.bytes(path)
    saveFile(bytes, name, answer.headers.get('Content-Type') ?? undefined)
  } catch (error) {
    context.showToast(asFailure(error).message)
  }
}

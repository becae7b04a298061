/** Downloads through fetch, because a plain link cannot send the token. */
import { asFailure } from '../api/client.ts'
import type { Context } from '../app/page.ts'
import { h, type VirtualNode } from '../dom/node.ts'
import { saveFile } from './kv/files.ts'

/** Ignores the second click of a double click, which would save the file again. */
export function downloadButton(text: string, path: string, name: string, context: Context): VirtualNode {
  const onclick = ({ detail }: MouseEvent): void => {
    if (detail <= 1) void download(path, name, context)
  }
  return h('button', { type: 'button', onclick }, text)
}

async function download(path: string, name: string, context: Context): Promise<void> {
  try {
    const { answer, bytes } = await context.client.bytes(path)
    saveFile(bytes, name, answer.headers.get('Content-Type') ?? undefined)
  } catch (error) {
    context.showToast(asFailure(error).message)
  }
}

/** Saves and loads files without altering their bytes. */
import type { Child, VirtualNode } from '../../dom/node.ts'
import { button } from '../components.ts'
import { VALUE_BYTES_MAX } from './file-name.ts'
import { visible } from './keys.ts'

export function saveFile(bytes: Uint8Array<ArrayBuffer>, name: string, type = 'application/octet-stream'): void {
  const url = URL.createObjectURL(new Blob([bytes], { type }))
  const anchor = document.createElement('a')
  anchor.href = url
  anchor.download = name
  anchor.click()
  URL.revokeObjectURL(url)
}

export interface ChosenFile {
  readonly name: string
  readonly bytes: Uint8Array<ArrayBuffer>
}

/** `take` receives the chosen file or an error message. */
export function uploadButton(text: Child, take: (file: ChosenFile | string) => void): VirtualNode {
  return button(text, () => {
    const input = document.createElement('input')
    input.type = 'file'
    input.addEventListener('change', () => {
      const [file] = input.files ?? []
      if (file !== undefined) void read(file).then(take)
    })
    input.click()
  })
}

async function read(file: File): Promise<ChosenFile | string> {
  const name = visible(file.name)
  if (file.size > VALUE_BYTES_MAX) {
    return `${name} has ${file.size} bytes, but a value must be at most ${VALUE_BYTES_MAX}.`
  }
  try {
    return { name: file.name, bytes: new Uint8Array(await file.arrayBuffer()) }
  } catch {
    // The file was moved or changed after selection, or is unreadable.
    return `${name} cannot be read.`
  }
}

/** A `SmallRecord` that survives the restart of a store in the same process. */
import type { SmallRecord } from '../../src/storage/index.ts'

export function memoryRecord(): SmallRecord {
  let saved: string | undefined
  return {
    read: () => saved,
    async write(text) {
      saved = text
    },
  }
}

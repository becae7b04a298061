/** File system adapters and helpers. */

export { makeDirectory } from './make-directory.ts'
export { type FaultyOperation, MemoryFiles, type MemoryFilesOptions } from './memory-files.ts'
export { NodeFiles } from './node-files.ts'
export { replaceFile, replaceFileAsync, writeDraft } from './replace-file.ts'
export { syncDirectory, syncDirectoryAsync } from './sync-directory.ts'

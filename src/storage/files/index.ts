/** File system adapters and helpers. */

export { DiskFiles } from './disk-files.ts'
export { fileId, fileIdAt, isMissing, isUnlinked, isUnlinkedSync } from './file-id.ts'
export { makeDirectory } from './make-directory.ts'
export { type FaultyOperation, MemoryFiles, type MemoryFilesOptions } from './memory-files.ts'
export { openFile } from './open-file.ts'
export { afterCheck, type Ownership } from './ownership.ts'
export { excludeOthers, makePrivate, openPrivateFile, writePrivateFile } from './permissions.ts'
export { ENGINE_FILE, type FolderLayout, removeOwnFiles } from './remove-own-files.ts'
export { replaceFile, replaceFileAsync, writeDraft } from './replace-file.ts'
export { syncDirectory, syncDirectoryAsync } from './sync-directory.ts'

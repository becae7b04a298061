/**
 * The storage port: a folder of backup files, on a file system or in an object store. It has no renames, and a
 * server may ignore conditions, so the formats above it use immutable files, and write the file that refers to them last.
 */
import { CliError } from '../../cli/index.ts'

/** Names are relative POSIX paths, and `.` names the location itself. Methods reject with StorageError. */
export interface Storage {
  /** The path or URL, as the user would type it. */
  readonly location: string
  /** The last component of the location. */
  readonly name: string
  readonly isLocal: boolean
  /** Present in a local folder that was opened for a backup. */
  readonly volume?: Volume | undefined
  /** Returns a subfolder, which need not exist. */
  at(name: string): Storage
  /** Returns the sorted names of the files and subfolders. A missing folder is empty. */
  list(): Promise<string[]>
  /** Returns undefined if the file does not exist. */
  read(name: string): Promise<Buffer | undefined>
  /** Returns the names of those uploaded or shared files that no longer exist in full. */
  missing(files: readonly StoredFile[]): Promise<string[]>
  /** Returns the time of the last write or `touch` by the storage's clock, or undefined if the file does not exist. */
  modifiedMs(name: string): Promise<number | undefined>
  /** Rewrites a small, non-empty file with its own content. In an object store, this may undo a concurrent change. */
  touch(name: string): Promise<void>
  /** Creates or replaces a file atomically and durably. */
  write(name: string, content: Buffer | string): Promise<void>
  /**
   * Writes a small file if it holds `expected` or, without that, is absent. The caller reads the file to learn the
   * outcome. The comparison is atomic only where the storage supports that.
   */
  writeIf(name: string, expected: Buffer | undefined, content: Buffer): Promise<void>
  /** Streams a large file. An earlier upload of the same name, by a stalled process, cannot alter the result. */
  upload(name: string): Promise<Upload>
  /** Makes a file of a sibling folder readable from this one without copying it, and returns its name here. */
  share(sibling: Storage, name: string): Promise<string>
  /** Creates this folder. Returns false if it exists. In an object store, two concurrent calls may both succeed. */
  create(): Promise<boolean>
  /** Succeeds if the file does not exist. */
  remove(name: string): Promise<void>
  /** Deletes this folder with its contents and unfinished uploads. */
  removeAll(): Promise<void>
}

/** The free space of a file system; see `volume.ts`. Each `folder` is a path on it. */
export interface Volume {
  /** Precedes a write. Rejects with DISK_FULL if the write would endanger a store on the same disk. */
  admit(folder: string, bytes: number): Promise<void>
  /** Returns the most space that a write has lacked since the last call. */
  takeShortfall(): number
  /** `roomBytes` is the space that a backup may use, and is negative below the floor. Undefined if it is unknown. */
  measure(folder: string): Promise<{ readonly hasStore: boolean; readonly roomBytes: number } | undefined>
  /** Whether a store on this volume would reject writes by default. False if the free space is unknown. */
  isNearlyFull(folder: string): Promise<boolean>
}

export interface StoredFile {
  readonly name: string
  readonly bytes: number
}

export interface Upload {
  append(bytes: Uint8Array): Promise<void>
  /** Makes the file durable, and returns its name, which may have gained a suffix before its extensions. */
  finish(): Promise<string>
  /** Releases the resources of an unfinished upload. */
  abort(): Promise<void>
}

/** A failure of the storage, as opposed to the cluster or the contents of a file. */
export class StorageError extends CliError {}

export function isStorageFull(error: unknown): error is StorageError {
  return error instanceof StorageError && error.code === 'DISK_FULL'
}

/** A rejection handler for a write that deleting does not depend on. */
export function ignoreFull(error: unknown): void {
  if (!isStorageFull(error)) throw error
}

export function isSameContent(one: Buffer | undefined, other: Buffer | undefined): boolean {
  return one === undefined || other === undefined ? one === other : one.equals(other)
}

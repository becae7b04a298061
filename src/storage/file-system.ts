/**
 * The file system port of the segment log. Its adapters are the real file system and an in-memory one with fault
 * injection. Paths are relative to the adapter's root.
 */
export interface FileSystem {
  readonly root: string
  list(directory: string): string[]
  makeDirectory(directory: string): void
  /** After a crash, a file that was open for appending may have trailing zeros. */
  open(path: string, mode: 'append' | 'read'): File
  remove(path: string): void
  rename(from: string, to: string): void
  /** Truncates the file to at most `bytes`, and syncs it before returning. */
  truncate(path: string, bytes: number): void
  /** Creates or replaces a file and syncs its contents. Its name is durable after `syncDirectory`. */
  create(path: string, bytes: Uint8Array): void
  /** Makes creation, removal and renaming of names in a directory durable. */
  syncDirectory(directory: string): void
}

export interface File {
  readonly size: number
  /** Returns fewer bytes only at the end of the file. */
  readSync(offset: number, length: number): Uint8Array
  /** Appends all buffers with as few system calls as possible, then makes them durable; one call at a time. */
  appendAndSync(buffers: readonly Uint8Array[], done: (error: NodeJS.ErrnoException | undefined) => void): void
  close(): void
}

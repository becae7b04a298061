import { Buffer } from 'node:buffer'
import fs from 'node:fs'
import path from 'node:path'
import { assert } from '../../base/index.ts'
import type { File, FileSystem } from '../file-system.ts'
import { fileIdAt, isUnlinked, isUnlinkedSync } from './file-id.ts'
import { afterCheck, type Ownership } from './ownership.ts'
import { syncDirectory } from './sync-directory.ts'

/**
 * The real file system. Only `appendAndSync` is asynchronous; the other calls occur at startup, at segment rollover, or
 * when old entries are read.
 *
 * Files are preallocated with zeros, and on Linux each append is a single O_DSYNC write that changes no metadata. Every
 * byte is thus written twice, but this measured fastest on ext4 with 8 KB appends:
 *
 * | method                          | wall time | CPU time |
 * |---------------------------------|-----------|----------|
 * | write, then fdatasync           | 190 µs    | 104 µs   |
 * | O_DSYNC                         | 168 µs    | 81 µs    |
 * | O_DSYNC into preallocated space | 117 µs    | 61 µs    |
 */
const { O_CREAT, O_DSYNC, O_RDWR } = fs.constants
/** On other systems O_DSYNC is missing or weaker than fdatasync; macOS leaves the data in the drive's cache. */
const WRITES_ARE_DURABLE = process.platform === 'linux'
const APPEND_FLAGS = O_RDWR | O_CREAT | (WRITES_ARE_DURABLE ? O_DSYNC : 0)
/** The preallocation step. It takes about 2 ms, and a larger one would cause noticeable pauses. */
const PREALLOCATED_BYTES = 1024 * 1024

export class DiskFiles implements FileSystem {
  readonly root: string
  readonly #ownership: Ownership | undefined
  /** The file that was last opened for appending. */
  #active: { readonly path: string; readonly id: string } | undefined
  #hasLostFile = false

  /** `ownership` is checked before a file is changed, and again before an append is reported as durable. */
  constructor(root: string, ownership?: Ownership) {
    this.#ownership = ownership
    this.root = path.resolve(root)
  }

  list(directory: string): string[] {
    return fs.readdirSync(this.#absolute(directory))
  }

  makeDirectory(directory: string): void {
    fs.mkdirSync(this.#absolute(directory), { recursive: true })
    syncDirectory(path.dirname(this.#absolute(directory)))
  }

  open(name: string, mode: 'append' | 'read'): File {
    const file = this.#absolute(name)
    if (mode === 'read') return new DiskFile(fs.openSync(file, 'r'), mode, undefined)
    this.#requireOwner()
    // A rollover must not hide the loss of the previous file.
    this.#hasLostFile ||= this.#active !== undefined && isUnlinkedSync(this.#active.path, this.#active.id)
    const fd = fs.openSync(file, APPEND_FLAGS)
    this.#active = { path: file, id: fileIdAt(file) }
    return new DiskFile(fd, mode, this.#ownership)
  }

  /** Whether another process has removed or replaced a file that was being appended to. Never rejects. */
  async hasLostFile(): Promise<boolean> {
    const active = this.#active
    const isLost = active !== undefined && (await isUnlinked(active.path, active.id))
    return this.#hasLostFile || (isLost && active === this.#active)
  }

  remove(name: string): void {
    this.#requireOwner()
    if (this.#active?.path === this.#absolute(name)) this.#active = undefined
    fs.unlinkSync(this.#absolute(name))
  }

  rename(from: string, to: string): void {
    this.#requireOwner()
    fs.renameSync(this.#absolute(from), this.#absolute(to))
  }

  truncate(name: string, bytes: number): void {
    this.#requireOwner()
    const fd = fs.openSync(this.#absolute(name), 'r+')
    try {
      if (fs.fstatSync(fd).size > bytes) fs.ftruncateSync(fd, bytes)
      fs.fsyncSync(fd)
    } finally {
      fs.closeSync(fd)
    }
  }

  create(name: string, bytes: Uint8Array): void {
    this.#requireOwner()
    // Use a new inode, so that pages cached by a failed attempt cannot be reused.
    fs.rmSync(this.#absolute(name), { force: true })
    const fd = fs.openSync(this.#absolute(name), 'wx')
    try {
      for (let done = 0; done < bytes.length;) done += fs.writeSync(fd, bytes, done, bytes.length - done, done)
      fs.fsyncSync(fd)
    } finally {
      fs.closeSync(fd)
    }
  }

  syncDirectory(directory: string): void {
    syncDirectory(this.#absolute(directory))
  }

  #requireOwner(): void {
    const loss = this.#ownership?.checkSync()
    if (loss !== undefined) throw loss
  }

  #absolute(name: string): string {
    return path.join(this.root, name)
  }
}

class DiskFile implements File {
  readonly #fd: number
  readonly #mode: 'append' | 'read'
  readonly #ownership: Ownership | undefined
  #size: number
  /** The end of the preallocated zeros. */
  #preallocatedEnd: number
  #preallocates = true
  #open = true
  #buffers: readonly Uint8Array[] = []
  #remaining = 0
  #done: ((error: NodeJS.ErrnoException | undefined) => void) | undefined

  constructor(fd: number, mode: 'append' | 'read', ownership: Ownership | undefined) {
    this.#fd = fd
    this.#ownership = ownership
    this.#mode = mode
    this.#size = fs.fstatSync(fd).size
    this.#preallocatedEnd = this.#size
  }

  get size(): number {
    return this.#size
  }

  readSync(offset: number, length: number): Uint8Array {
    const wanted = Math.max(0, Math.min(length, this.#size - offset))
    const bytes = Buffer.allocUnsafeSlow(wanted)
    let read = 0
    while (read < wanted) {
      const count = fs.readSync(this.#fd, bytes, read, wanted - read, offset + read)
      if (count === 0) break
      read += count
    }
    return bytes.subarray(0, read)
  }

  appendAndSync(buffers: readonly Uint8Array[], done: (error: NodeJS.ErrnoException | undefined) => void): void {
    assert(this.#done === undefined, 'one append at a time')
    assert(this.#open && this.#mode === 'append', 'the file is not open for appending')
    this.#done = done
    this.#buffers = buffers
    this.#remaining = 0
    for (const buffer of buffers) this.#remaining += buffer.length
    const needsPreallocation = this.#size + this.#remaining > this.#preallocatedEnd
    // A large append amortises its own metadata update, so preallocation would only double its cost.
    if (needsPreallocation && this.#preallocates && this.#remaining * 4 < PREALLOCATED_BYTES)
      this.#ifOwner(() => this.#preallocate())
    else this.#write()
  }

  close(): void {
    if (!this.#open) return
    this.#open = false
    assert(this.#done === undefined, 'an append is running')
    if (this.#preallocatedEnd > this.#size && this.#ownership?.checkSync() === undefined)
      fs.ftruncateSync(this.#fd, this.#size)
    fs.closeSync(this.#fd)
  }

  /** Continues the running append, or fails it if another process may be writing to the file. */
  #ifOwner(next: () => void): void {
    void afterCheck(this.#ownership, (loss) => {
      if (loss === undefined) next()
      else queueMicrotask(() => this.#finish(loss))
    })
  }

  #preallocate(): void {
    fs.write(
      this.#fd,
      Buffer.alloc(PREALLOCATED_BYTES),
      0,
      PREALLOCATED_BYTES,
      this.#preallocatedEnd,
      this.#onPreallocated,
    )
  }

  readonly #onPreallocated = (error: NodeJS.ErrnoException | null, written: number): void => {
    // A disk too full to preallocate may still have space for the append.
    if (error !== null && error.code !== 'ENOSPC' && error.code !== 'EDQUOT') {
      this.#finish(error)
      return
    }
    if (error === null) this.#preallocatedEnd += written
    else this.#preallocates = false
    this.#write()
  }

  #write(): void {
    this.#ifOwner(() => this.#writeBuffers())
  }

  #writeBuffers(): void {
    const only = this.#buffers[0]
    if (only !== undefined && this.#buffers.length === 1) {
      fs.write(this.#fd, only, 0, only.length, this.#size, this.#onWritten)
    } else fs.writev(this.#fd, this.#buffers, this.#size, this.#onWritten)
  }

  readonly #onWritten = (error: NodeJS.ErrnoException | null, written: number): void => {
    if (error !== null) {
      this.#finish(error)
      return
    }
    this.#size += written
    this.#preallocatedEnd = Math.max(this.#preallocatedEnd, this.#size)
    this.#remaining -= written
    if (this.#remaining > 0) {
      this.#buffers = skipBytes(this.#buffers, written)
      this.#write()
    } else if (WRITES_ARE_DURABLE) this.#onSynced(null)
    else fs.fdatasync(this.#fd, this.#onSynced)
  }

  readonly #onSynced = (error: NodeJS.ErrnoException | null): void => {
    if (error === null) this.#ifOwner(() => this.#finish(undefined))
    else this.#finish(error)
  }

  #finish(error: NodeJS.ErrnoException | undefined): void {
    const done = this.#done
    this.#done = undefined
    this.#buffers = []
    done?.(error)
  }
}

function skipBytes(buffers: readonly Uint8Array[], bytes: number): Uint8Array[] {
  const left: Uint8Array[] = []
  let skip = bytes
  for (const buffer of buffers) {
    if (skip < buffer.length) left.push(buffer.subarray(skip))
    skip = Math.max(0, skip - buffer.length)
  }
  return left
}

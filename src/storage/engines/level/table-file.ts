/**
 * Reads the file of a LevelDB table. A check mostly reads blocks that the engine has just read, so they are in the page
 * cache. A blocking read then takes a tenth of the time of a trip to the thread pool, and needs no turn of a busy event
 * loop. Short reads therefore block, for as long as they prove to be fast.
 */
import fs from 'node:fs'
import { promisify } from 'node:util'
import type { Clock } from '../../../base/index.ts'
import { isSound, TRAILER_BYTES } from './block.ts'

const BLOCKING_BYTES_MAX = 128 * 1024
/** A read from the page cache takes a fraction of this. */
const SLOW_MS = 0.2
/** After a slow call, the thread pool is used for this multiple of its duration, which bounds the loop's share. */
const PAUSE_FACTOR = 4
/** Opening and closing a file takes longer than checking a compressed block. */
const OPEN_FILES_MAX = 128

/** The file operations of one engine that block the event loop. */
export class BlockingReads {
  readonly #clock: Clock
  /** File descriptors by path, oldest first. */
  readonly #files = new Map<string, number>()
  #scratch: Buffer | undefined
  #pausedUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the result of `call`, or undefined without calling it if the disk has recently been slow. */
  attempt(call: () => number): number | undefined {
    const startedMs = this.#clock.nowMs()
    if (startedMs < this.#pausedUntilMs) return undefined
    const result = call()
    const endedMs = this.#clock.nowMs()
    if (endedMs - startedMs > SLOW_MS) this.#pausedUntilMs = endedMs + PAUSE_FACTOR * (endedMs - startedMs)
    return result
  }

  /**
   * The common case of a get, without allocations. Returns false unless the block and its trailer are known to be sound.
   * `checkTable` then gives the verdict.
   */
  isSound(path: string, offset: number, length: number): boolean {
    if (length > BLOCKING_BYTES_MAX) return false
    this.#scratch ??= Buffer.allocUnsafeSlow(BLOCKING_BYTES_MAX)
    const bytes = this.#scratch
    try {
      const bytesRead = this.attempt(() => fs.readSync(this.#open(path), bytes, 0, length, offset))
      return bytesRead === length && isSound(bytes, 0, { offset, bytes: length - TRAILER_BYTES })
    } catch {
      return false
    }
  }

  #open(path: string): number {
    const known = this.#files.get(path)
    if (known !== undefined) return known
    const [oldest] = this.#files.size < OPEN_FILES_MAX ? [] : this.#files.keys()
    if (oldest !== undefined) this.close(oldest)
    const fd = fs.openSync(path, 'r')
    this.#files.set(path, fd)
    return fd
  }

  /** Closes the file if `isSound` has opened it. */
  close(path: string): void {
    const fd = this.#files.get(path)
    if (fd === undefined) return
    this.#files.delete(path)
    fs.closeSync(fd)
  }

  closeAll(): void {
    for (const path of this.#files.keys()) this.close(path)
  }
}

export class TableFile {
  readonly #fd: number
  readonly #blocking: BlockingReads | undefined

  private constructor(fd: number, blocking: BlockingReads | undefined) {
    this.#fd = fd
    this.#blocking = blocking
  }

  /** Without `blocking`, every operation uses the thread pool. */
  static async open(path: string, blocking: BlockingReads | undefined): Promise<TableFile> {
    const fd = blocking?.attempt(() => fs.openSync(path, 'r')) ?? (await promisify(fs.open)(path, 'r'))
    return new TableFile(fd, blocking)
  }

  async size(): Promise<number> {
    return this.#blocking?.attempt(() => fs.fstatSync(this.#fd).size) ?? (await promisify(fs.fstat)(this.#fd)).size
  }

  /** Pads a file that has been truncated, so that it fails its checksum. */
  async read(offset: number, length: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(length)
    const blocking = length <= BLOCKING_BYTES_MAX ? this.#blocking : undefined
    const bytesRead =
      blocking?.attempt(() => fs.readSync(this.#fd, bytes, 0, length, offset)) ??
      (await promisify(fs.read)(this.#fd, bytes, 0, length, offset)).bytesRead
    return bytesRead === length ? bytes : bytes.fill(0, bytesRead)
  }

  async close(): Promise<void> {
    const closeNow = (): number => {
      fs.closeSync(this.#fd)
      return 0
    }
    if (this.#blocking?.attempt(closeNow) === undefined) await promisify(fs.close)(this.#fd)
  }
}

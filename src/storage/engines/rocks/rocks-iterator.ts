/** Reads pages from a `rocksdb-native` stream. */
import { EMPTY_BYTES } from '../../../base/index.ts'
import type { EngineEntry, EngineIterator, EngineRange, IterateOptions } from '../../kv-store.ts'
import { type RocksSession, type RocksStream, rocksError } from './binding.ts'

/** The binding limits a read by count only, so this also bounds the read-ahead of large values. */
const RECORDS_PER_READ = 64

export class RocksIterator implements EngineIterator {
  /** Resolves when the native iterator and its snapshot are released. */
  readonly closed: Promise<void>
  readonly #stream: RocksStream
  readonly #pageBytes: number
  #hasEnded = false
  #error: Error | undefined
  #wake: (() => void) | undefined

  constructor(session: RocksSession, range: EngineRange, { reverse, keysOnly, pageBytes }: IterateOptions) {
    // The binding opens its iterator later, on another thread. The snapshot fixes the view now.
    const snapshot = session.snapshot()
    const stream = snapshot.iterator({
      gte: range.start,
      lt: range.end,
      reverse,
      values: !keysOnly,
      capacity: RECORDS_PER_READ,
    })
    this.#stream = stream
    this.#pageBytes = pageBytes
    stream.on('readable', () => this.#wake?.())
    stream.on('end', () => {
      this.#hasEnded = true
    })
    stream.on('error', (error) => {
      this.#error = error
    })
    this.closed = new Promise((resolve) => {
      stream.on('close', () => {
        if (!this.#hasEnded) this.#error ??= new Error('the iterator is closed')
        this.#wake?.()
        resolve(snapshot.close())
      })
    })
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    const page: EngineEntry[] = []
    let bytes = 0
    while (!this.#hasEnded && page.length < itemsMax && bytes <= this.#pageBytes) {
      if (this.#error !== undefined) throw rocksError(this.#error, 'iterate')
      const record = this.#stream.read()
      if (record === null) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        continue
      }
      const value = record.value ?? EMPTY_BYTES
      page.push([record.key.toString(), value])
      bytes += record.key.length + value.length
    }
    return page
  }

  /** RocksDB never skips a corrupt block: `next` fails there. */
  async verify(): Promise<void> {}

  close(): Promise<void> {
    this.#stream.destroy()
    return this.closed
  }
}

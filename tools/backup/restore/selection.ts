/** The keys that `--prefix` selects from a backup, and their names in the cluster after `--into`. */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS, latin1ToBytes } from '../../../src/base/index.ts'
import { RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { UsageError } from '../../cli/index.ts'
import { keyFromBase64, spanOf } from '../../transfer/keys.ts'
import type { BackupFile } from '../manifest.ts'

export class Selection {
  /** Empty for all keys. */
  readonly prefix: Key
  readonly into: Key
  /** The range of the cluster that the restore may change. */
  readonly target: KeySpan

  constructor(prefix: Key = '', into: Key = prefix) {
    this.prefix = prefix
    this.into = into
    this.target = spanOf(latin1ToBytes(into))
  }

  get isEverything(): boolean {
    return this.prefix === ''
  }

  has(key: Key): boolean {
    return key.startsWith(this.prefix)
  }

  /** Returns the files that may contain selected keys. */
  filesOf(files: readonly BackupFile[]): BackupFile[] {
    const { start, end } = spanOf(latin1ToBytes(this.prefix))
    return files.filter(
      ({ first, last }) => keyFromBase64(last) >= start && (end === undefined || keyFromBase64(first) < end),
    )
  }

  /** Throws UsageError if the result is too long. */
  rename(key: Key): Key {
    const renamed = this.into + key.slice(this.prefix.length)
    if (renamed.length <= LIMITS.keyBytesMax) return renamed
    throw new UsageError(`--into makes a key longer than ${LIMITS.keyBytesMax} bytes; use a shorter prefix`)
  }

  /** Filters and renames chunks of packed records, which stay in key order. */
  async *apply(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    if (this.isEverything) return yield* chunks
    let packer = new RecordPacker()
    for await (const records of chunks) {
      for (const cursor = new RecordCursor(records); cursor.next();) {
        const { key } = cursor
        if (this.has(key)) packer.add(this.rename(key), cursor.value, 0, cursor.expiresIn)
        if (!packer.isFull) continue
        yield packer.finish()
        packer = new RecordPacker()
      }
    }
    if (packer.count > 0) yield packer.finish()
  }
}

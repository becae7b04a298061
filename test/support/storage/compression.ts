/** Selects the compression of a test's LevelDB, and finds the blocks in its tables. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import path from 'node:path'
import { uncompress } from 'snappyjs'
import { type BlockHandle, decodeFooter, FOOTER_BYTES } from '../../../src/storage/engines/level/block.ts'
import { TableIndex } from '../../../src/storage/engines/level/table-index.ts'
import { type Compression, TableCompression } from '../../../src/storage/index.ts'

/** For a data store without an identity file. */
export function compressionOf(setting: Compression | undefined): Promise<TableCompression> {
  const mark = {
    isCompressed: false,
    markCompressed: async () => {
      mark.isCompressed = true
    },
  }
  return TableCompression.open(mark, setting)
}

export interface StoredBlock extends BlockHandle {
  readonly file: string
  readonly isCompressed: boolean
  readonly content: Buffer
}

/** The data blocks of all complete tables in a data directory. */
export function blocksOf(directory: string): StoredBlock[] {
  const level = path.join(directory, 'level')
  const files = readdirSync(level).flatMap((name) => (name.endsWith('.ldb') ? [path.join(level, name)] : []))
  return files.flatMap((file) => {
    const table = readFileSync(file)
    const blockAt = (handle: BlockHandle): StoredBlock => {
      const stored = table.subarray(handle.offset, handle.offset + handle.bytes)
      const isCompressed = table[handle.offset + handle.bytes] === 1
      return { ...handle, file, isCompressed, content: isCompressed ? uncompress(stored) : stored }
    }
    const footer = decodeFooter(table.subarray(-FOOTER_BYTES), table.length)
    if (footer === undefined) return []
    const index = TableIndex.parse(blockAt(footer.index).content, table.length) ?? assert.fail(`${file} has no index`)
    return index.entries().map(({ handle }) => blockAt(handle))
  })
}

export function countBlocks(directory: string): Record<Compression, number> {
  const blocks = blocksOf(directory)
  const snappy = blocks.filter(({ isCompressed }) => isCompressed).length
  return { snappy, none: blocks.length - snappy }
}

export function blockWith(directory: string, text: string): StoredBlock {
  return blocksOf(directory).find(({ content }) => content.includes(text)) ?? assert.fail(`no block has ${text}`)
}

/** Changes the file in place, so that a running engine sees it. */
export function flipBit(file: string, offset: number, bit = 0): void {
  const content = readFileSync(file)
  content.writeUInt8(content.readUInt8(offset) ^ (1 << bit), offset)
  writeFileSync(file, content, { flag: 'r+' })
}

/** A compressed block starts with its uncompressed length, so LevelDB cannot decode it afterwards. */
export function makeUndecodable({ file, offset, isCompressed }: StoredBlock): void {
  assert(isCompressed)
  flipBit(file, offset)
}

/** Node does not export the class. `file` is any existing file. */
export async function fileHandlePrototype(file: string): Promise<FileHandle> {
  const handle = await open(file, 'r')
  await handle.close()
  return Object.getPrototypeOf(handle)
}

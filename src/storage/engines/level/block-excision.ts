/**
 * Replaces corrupt blocks of a table with empty ones of the same length. Otherwise a compaction would fail permanently,
 * or copy the corruption under a valid checksum. The data is lost, so the caller must first quarantine the affected
 * replicas. LevelDB has no block cache here, and rereads a block on each use, so the change takes effect while it runs.
 */
import { promises as fs } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { openFile } from '../../files/index.ts'
import { encodeFooter, FOOTER_BYTES, withTrailer } from './block.ts'
import type { LiveTable } from './manifest.ts'
import type { Defect } from './table-check.ts'

/** The smallest block: a restart count of zero. */
const EMPTY_BLOCK = Buffer.alloc(4)
const STEP_BYTES = 64 * 1024

/** Durable on return. A missing file is recreated as an empty table. */
export async function exciseBlocks(path: string, table: LiveTable, defects: readonly Defect[]): Promise<void> {
  const file = await openFile(path, fs.constants.O_RDWR | fs.constants.O_CREAT)
  try {
    for (const defect of defects) {
      if (defect.kind === 'table') await emptyTable(file, table)
      else if (defect.kind === 'block')
        await write(file, defect.handle.offset, withTrailer(Buffer.alloc(defect.handle.bytes)))
      else await write(file, defect.handle.offset, withTrailer(openFilter(defect.handle.bytes)))
    }
    await file.sync()
  } finally {
    await file.close()
  }
}

/**
 * Writes an empty index, zeros and a footer, at the original length. An engine with the file open finds zeros at its
 * old index, which also reads as empty.
 */
async function emptyTable(file: FileHandle, { bytes }: LiveTable): Promise<void> {
  await file.truncate(bytes)
  const zeros = Buffer.alloc(STEP_BYTES)
  const end = bytes - FOOTER_BYTES
  for (let at = 0; at < end; at += STEP_BYTES) await write(file, at, zeros.subarray(0, Math.min(STEP_BYTES, end - at)))
  const handle = { offset: 0, bytes: EMPTY_BLOCK.length }
  await write(file, 0, withTrailer(EMPTY_BLOCK))
  await write(file, end, encodeFooter({ meta: handle, index: handle }))
}

/**
 * A filter block that matches every key. LevelDB may have cached any position for the offset array. Every word is
 * therefore out of range, and adjacent words differ, because equal offsets mean an empty filter.
 */
function openFilter(bytes: number): Buffer {
  const content = Buffer.alloc(bytes, 0x80)
  for (let at = 0; at < bytes; at += 8) content.fill(0x81, at, Math.min(bytes, at + 4))
  return content
}

async function write(file: FileHandle, offset: number, bytes: Uint8Array): Promise<void> {
  let written = 0
  while (written < bytes.length) {
    const { bytesWritten } = await file.write(bytes, written, bytes.length - written, offset + written)
    written += bytesWritten
  }
}

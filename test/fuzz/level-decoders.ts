/**
 * The decoders of LevelDB's own files, which the search for damage reads beside the engine. See `decoder.ts` for what
 * an item says.
 */
import { decodeFooter, decodeHandle, encodeFooter, visitEntries } from '../../src/storage/engines/level/block.ts'
import { crc32c, masked } from '../../src/storage/engines/level/crc32c.ts'
import { readRecords } from '../../src/storage/engines/level/record-file.ts'
import { mayContain } from '../../src/storage/engines/level/table-filter.ts'
import { TableIndex } from '../../src/storage/engines/level/table-index.ts'
import type { Decoder } from './decoder.ts'

const FILE_BYTES = 100_000
const FOOTER = { meta: { offset: 300, bytes: 8 }, index: { offset: 313, bytes: 70_000 } }

/** Two entries that have a part of their keys in common, and one place to begin reading at. */
function block(): Uint8Array {
  const entries = [0, 9, 2, ...Buffer.from('a12345678xy'), 5, 4, 1, ...Buffer.from('6789z')]
  return Uint8Array.from([...entries, 0, 0, 0, 0, 1, 0, 0, 0])
}

/** Records of these payloads, each whole. */
function records(...payloads: readonly string[]): Uint8Array {
  const all = payloads.map((payload) => {
    const bytes = Buffer.alloc(7 + payload.length)
    bytes.writeUInt16LE(payload.length, 4)
    bytes[6] = 1
    bytes.write(payload, 7, 'latin1')
    bytes.writeUInt32LE(masked(crc32c(bytes, 6)), 0)
    return bytes
  })
  return Buffer.concat(all)
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

export const LEVEL_DECODERS: readonly Decoder[] = [
  {
    name: 'end of a table',
    covers: ['src/storage/engines/level/block.ts#decodeFooter'],
    decode: (bytes) => decodeFooter(bytes, FILE_BYTES) !== undefined,
    seeds: [encodeFooter(FOOTER)],
  },
  {
    name: 'place in a table',
    covers: ['src/storage/engines/level/block.ts#decodeHandle'],
    decode: (bytes) => decodeHandle(bytes, FILE_BYTES) !== undefined,
    seeds: [Uint8Array.of(0, 8), Uint8Array.of(0x80, 0x01, 5)],
  },
  {
    name: 'block of a table',
    covers: ['src/storage/engines/level/varint-reader.ts#VarintReader'],
    decode: (bytes) => {
      let keyBytes = 0
      const makesSense = visitEntries(bufferOf(bytes), (key, length, value) => {
        keyBytes += key.subarray(0, length).length + value.length
      })
      return makesSense && keyBytes >= 0
    },
    seeds: [block(), new Uint8Array(4)],
  },
  {
    name: 'index of a table',
    covers: [],
    decode: (bytes) => TableIndex.parse(bufferOf(bytes), FILE_BYTES)?.entries() !== undefined,
    seeds: [Uint8Array.from([0, 9, 2, ...Buffer.from('a12345678'), 0, 100, 0, 0, 0, 0, 1, 0, 0, 0])],
  },
  {
    name: 'filter of a table',
    covers: [],
    decode: (bytes) => !mayContain(bufferOf(bytes), 0, 12_345),
    seeds: [Uint8Array.from([...new Uint8Array(8), 6, 0, 0, 0, 0, 9, 0, 0, 0, 11])],
  },
  {
    name: 'records of a MANIFEST',
    covers: ['src/storage/engines/level/record-file.ts#readRecords'],
    decode: (bytes) => readRecords(bufferOf(bytes), 0, true).damage === undefined,
    seeds: [records('first', 'second'), records('x'.repeat(300))],
  },
]

/** The formats in which backups and restores move sorted records between stores, gateways, the CLI and files. */
export { decodeBlock, encodeBlock, readBlock } from './binary-block.ts'
export {
  type ChunkEncoding,
  type ChunkHeader,
  type EncodedChunk,
  encodeRecords,
  linesOfRecords,
  ttlChecksumOf,
} from './encode.ts'
export { encodeMember, readMember } from './gzip-member.ts'
export { addChecksums, CHUNK_BYTES, checksumOfRecords, RecordCursor, RecordPacker } from './records.ts'

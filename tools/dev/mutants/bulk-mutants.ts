/** Mutants of chunked backup and restore. */
import type { Mutant } from './mutant.ts'

export const BULK_MUTANTS: readonly Mutant[] = [
  {
    id: 'export chunks beyond the shards that a store has pinned',
    area: 'bulk',
    file: 'src/router/snapshot/pinned-snapshot.ts',
    before: 'const pieceEnd = earlier(piece.end, end)',
    after: 'const pieceEnd = end',
    breaks: 'a backup reads every shard from the view of its leader',
  },
  {
    id: 'resume every backup range after the last saved file',
    area: 'bulk',
    file: 'tools/backup/copy-ranges.ts',
    before: 'span, files.at(-1)?.last',
    after: 'span, state.files.at(-1)?.last',
    breaks: 'a resumed backup has the keys of all its ranges',
  },
  {
    id: 'checkpoint a restore beyond unacknowledged records',
    area: 'bulk',
    file: 'tools/backup/load-segments.ts',
    before: 'loads.find(',
    after: 'loads.findLast(',
    breaks: 'a resumed restore skips only records that were written',
  },
  {
    id: 'accept any range checksum',
    area: 'bulk',
    file: 'tools/backup/verify-restore.ts',
    before: '=== chunk.checksum',
    after: '!== undefined',
    breaks: 'a restore reports keys that differ from the backup',
  },
  {
    id: 'save a chunk that was corrupted in transit',
    area: 'bulk',
    file: 'tools/transfer/bulk/read-chunks.ts',
    before: 'crc32(bytes) !== header.checksum',
    after: 'crc32(bytes) < 0',
    breaks: 'a complete backup can be restored',
  },
  {
    id: 'ingest keys outside the prefixes of the token',
    area: 'bulk',
    file: 'src/gateway/routes/bulk/ingest.ts',
    before: 'grant?.requireKey(key)',
    after: 'grant?.covers(key)',
    breaks: 'a token writes only within its prefixes',
  },
  {
    id: 'export chunks outside the prefixes of the token',
    area: 'bulk',
    file: 'src/gateway/routes/bulk/chunks.ts',
    before: 'grant?.requireRange(',
    after: 'grant?.coversRange(',
    breaks: 'a token reads only within its prefixes',
  },
]

/**
 * Detects a separate log disk that was rolled back, which the data directory's own generation cannot show. Both disks hold
 * a counter. The log's is written first, so it is never the lower one.
 */
import path from 'node:path'
import type { Ownership } from '../files/index.ts'
import { LOG_DIRECTORY } from '../segment-log/index.ts'
import { FileRecord, type SmallRecord } from './small-record.ts'

const NAME = 'log-generation'

export function logGenerationIn(directory: string): number {
  return Number(new FileRecord(directory, NAME).read() ?? 0)
}

/** Returns a record that also advances both counters with each write. */
export function withLogGeneration(record: SmallRecord, dataPath: string, ownership?: Ownership): SmallRecord {
  const log = path.join(dataPath, LOG_DIRECTORY)
  const inLog = new FileRecord(log, NAME, ownership)
  // Both of the log's files are written, so that corruption of one does not look like a rollback.
  const counters = [inLog, inLog, new FileRecord(dataPath, NAME, ownership)]
  let generation = logGenerationIn(log)
  return {
    read: () => record.read(),
    async write(text) {
      generation++
      for (const counter of counters) await counter.write(String(generation))
      await record.write(text)
    },
  }
}

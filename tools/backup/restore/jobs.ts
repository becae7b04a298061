/**
 * Separates the jobs of queues from the other records. Queues are not registered anywhere, so a job is recognised by the
 * end of its key, which also works in any namespace. The timer of a schedule counts as a job, and must not be restored
 * before its definition. A queue's other keys cause no delivery, and count as data.
 */
import type { Key } from '../../../shard-map/index.ts'
import { RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import { padded, QueueLayout } from '../../../src/protocol/coordination/index.ts'
import { BATCH_OPS_MAX } from '../../transfer/batches.ts'
import { chunksOf, type Partition } from './partitions.ts'

const { items: ITEMS, scheduled: SCHEDULED, upcoming: UPCOMING } = new QueueLayout('')
const NUMBER = `\\d{${padded(0).length}}`
const JOB_KEY = new RegExp(
  `(?:${ITEMS}${NUMBER}|${SCHEDULED}${NUMBER}(?:/[^/]*){1,2}/\\d+|${UPCOMING}${NUMBER}/[^/]+)$`,
)

/** Returns the other records, and the number of jobs. */
export function withoutJobs(
  records: Buffer,
  onJob?: (key: Key) => void,
): { readonly data: Buffer; readonly jobs: number } {
  if (![ITEMS, SCHEDULED, UPCOMING].some((part) => records.includes(part))) return { data: records, jobs: 0 }
  const packer = new RecordPacker(records.length)
  let jobs = 0
  for (const cursor = new RecordCursor(records); cursor.next();) {
    const { key } = cursor
    if (JOB_KEY.test(key)) {
      jobs++
      onJob?.(key)
    } else packer.add(key, cursor.value, 0, cursor.expiresIn)
  }
  return { data: packer.finish(), jobs }
}

/** Yields the jobs after the first `done`. The chunks are small, because a restore that is killed repeats one. */
export async function* jobsIn(partitions: readonly Partition[], done: number): AsyncGenerator<Buffer> {
  let packer = new RecordPacker()
  let position = 0
  for await (const records of chunksOf(partitions)) {
    for (const cursor = new RecordCursor(records); cursor.next();) {
      const { key } = cursor
      if (!JOB_KEY.test(key) || position++ < done) continue
      packer.add(key, cursor.value, 0, cursor.expiresIn)
      if (packer.count < BATCH_OPS_MAX && !packer.isFull) continue
      yield packer.finish()
      packer = new RecordPacker()
    }
  }
  if (packer.count > 0) yield packer.finish()
}

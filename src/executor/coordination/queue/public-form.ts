/** Jobs and bytes as callers receive them. */
import type { Key } from '../../../../shard-map/index.ts'
import { utf8Decode } from '../../../base/index.ts'
import type { DescribedJob, EncodedValue, JobState, QueueLayout } from '../../../protocol/coordination/index.ts'
import type { Draft } from '../draft.ts'

/** The error of an item that was delivered and has no lock. */
export const LEASE_EXPIRED = 'the lease expired before the job was completed'

/** Control characters would take six bytes each in JSON, so they select base64. */
export function encodeValue(value: Uint8Array): EncodedValue {
  const text = utf8Decode(value)
  if (text !== undefined && !/[^\t\n\r -\uffff]/.test(text)) return { value: text, encoding: 'utf8' }
  return { value: Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64'), encoding: 'base64' }
}

/** Counts the job towards the capacity of the draft. */
export function describeJob(
  draft: Draft,
  keys: QueueLayout,
  key: Key,
  value: Uint8Array,
  { id, attempts, details }: JobState,
): DescribedJob {
  draft.addOutput(key.length + value.length + (details === undefined ? 0 : Buffer.byteLength(JSON.stringify(details))))
  return { id: keys.publicId(key, id), ...encodeValue(value), attempts, ...details }
}

/** A message as recorded on the hot path. Instances are reused to avoid allocation. */
export interface RecordedMessage {
  kind: number
  peer: number
  group: number
  term: number
  index: number
  entries: number
  bytes: number
  failed: boolean
  atMs: number
}

export function newRecordedMessage(): RecordedMessage {
  return { kind: 0, peer: 0, group: 0, term: 0, index: 0, entries: 0, bytes: 0, failed: false, atMs: Number.NaN }
}

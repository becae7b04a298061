/** A record from the engine follows its checksum in a buffer of its own. */
const UNCOUNTED_BYTES_MAX = 64

/** Returns the record, or a copy if it is part of a larger buffer, which a cache would retain without counting it. */
export function unshared(record: Uint8Array): Uint8Array {
  if (record.buffer.byteLength <= record.length + UNCOUNTED_BYTES_MAX) return record
  const copy = Buffer.allocUnsafeSlow(record.length)
  copy.set(record)
  return copy
}

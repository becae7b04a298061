/** What a command has named, as a store gives it to the machine. */
import assert from 'node:assert/strict'
import { isMetadataRow } from '../../src/base/index.ts'
import { type MachineData, type Needs, RECORD_HEAD_BYTES } from '../../src/machine/index.ts'

export function foundIn(records: ReadonlyMap<string, Uint8Array>, { ranges }: Needs): MachineData['found'] {
  return ranges.map(({ start, end, itemsMax }) =>
    [...records]
      .filter(([key]) => !isMetadataRow(key) && key >= start && (end === undefined || key < end))
      .sort(([one], [other]) => (one < other ? -1 : 1))
      .slice(0, itemsMax)
      .map(([key, value]) => ({ key, head: value.subarray(0, RECORD_HEAD_BYTES) })),
  )
}

export function checkNamedOnce({ keys, heads }: Needs): void {
  assert.equal(new Set([...keys, ...heads]).size, keys.length + heads.length, 'a key is named once')
}

/** Of a key of which no more was asked for than its beginning. */
export function headOf(record: Uint8Array | undefined): Uint8Array | undefined {
  return record?.subarray(0, RECORD_HEAD_BYTES)
}

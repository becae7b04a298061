/** Counts the locks and write intents left in the LevelDB files of a stopped store. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { ClassicLevel } from 'classic-level'
import { isIntentRow } from '../../src/base/index.ts'
import { readState } from '../../src/machine/kv/machine-state.ts'
import { verifyChecksum } from '../../src/storage/integrity/envelope.ts'
import { dataKeyOf, METADATA_RANGE, stateKey } from '../../src/storage/layout.ts'
import { decodeStateRecord } from '../../src/store/index.ts'

export interface Remains {
  /** Prepared participants that hold locks. */
  readonly holders: number
  readonly stagedRows: number
}

/** `shards`: data shards of which the store has a replica. */
export async function remainsIn(directory: string, shards: readonly number[]): Promise<Remains> {
  const db = new ClassicLevel<string, Uint8Array>(path.join(directory, 'level'), {
    valueEncoding: 'view',
    createIfMissing: false,
  })
  try {
    const sideRows = await db.keys({ gte: METADATA_RANGE.start, lt: METADATA_RANGE.end }).all()
    let holders = 0
    for (const key of shards.map(stateKey)) {
      const sealed = (await db.get(key)) ?? assert.fail('a shard has no state')
      const record = decodeStateRecord(verifyChecksum(key, sealed, false) ?? assert.fail('a state is damaged'))
      assert(typeof record !== 'string', String(record))
      holders += (readState(record.machine) ?? assert.fail('a state cannot be read')).holds.length
    }
    return { holders, stagedRows: sideRows.map(dataKeyOf).filter(isIntentRow).length }
  } finally {
    await db.close()
  }
}

/** The final check that replicas hold identical records and no write intents. */
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import { isMetadataRow, METADATA_INTENT, metadataKindOf } from '../../base/index.ts'
import { DataStoreError, metadataRowsOf } from '../../storage/index.ts'
import { decodeStateRecord } from '../../store/index.ts'
import type { SimulatedStore } from '../sim/simulated-store.ts'
import type { World } from '../sim/world.ts'

const PAGE_ITEMS = 10_000
const PAGE_BYTES = 1 << 28

interface Copy {
  readonly store: string
  readonly appliedIndex: number
  readonly records: ReadonlyMap<string, string>
  readonly machine: string
}

/**
 * Returns why replicas cannot be compared yet: some have not applied all committed entries, for example because the
 * overlay is full.
 */
export function hasSettled(world: World): string[] {
  const reasons: string[] = []
  for (const [group, stores] of holders(world)) {
    const replicas = stores.map((store) => store.node?.store.replicas.get(group))
    const lowest = Math.min(...replicas.map((replica) => replica?.appliedIndex ?? 0))
    const highest = Math.max(...replicas.map((replica) => replica?.raft.commitIndex ?? 0))
    if (lowest < highest) reasons.push(`group ${group} is applied from ${lowest} on, and committed up to ${highest}`)
  }
  return reasons
}

export async function compareReplicas(world: World): Promise<{ message: string; group: number } | undefined> {
  for (const [group, stores] of holders(world)) {
    const read = await Promise.all(stores.map((store) => readCopy(store, group).catch(unlessDamaged)))
    const copies = read.filter((copy) => copy !== undefined)
    const [first, ...others] = copies
    // Clients have stopped and all locks are released, so no intent may remain.
    const staged = [...(first?.records.keys() ?? [])].find(
      (row) => isMetadataRow(row) && metadataKindOf(row) === METADATA_INTENT,
    )
    if (staged !== undefined)
      return { message: `group ${group} has a write of a transaction that has ended: ${JSON.stringify(staged)}`, group }
    for (const other of others) {
      if (first === undefined || first.appliedIndex !== other.appliedIndex) continue
      const message = difference(first, other)
      if (message !== undefined) return { message: `group ${group} differs: ${message}`, group }
    }
  }
  return undefined
}

function holders(world: World): Map<number, SimulatedStore[]> {
  const byGroup = new Map<number, SimulatedStore[]>()
  for (const store of world.stores) {
    if (store.isLost) continue
    for (const group of store.node?.store.replicas.keys() ?? []) {
      const list = byGroup.get(group)
      if (list === undefined) byGroup.set(group, [store])
      else list.push(store)
    }
  }
  return byGroup
}

/** Skips a replica with latent corruption, which the scrubber would eventually find. */
function unlessDamaged(error: unknown): undefined {
  if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED') throw error
}

async function readCopy(store: SimulatedStore, group: number): Promise<Copy> {
  const replica = store.node?.store.replicas.get(group)
  const data = store.node?.data
  const records = new Map<string, string>()
  if (replica === undefined || data === undefined) return { store: store.id, appliedIndex: 0, records, machine: '' }
  const { appliedIndex } = replica
  const state = decodeStateRecord(replica.stateRecord())
  const machine = typeof state === 'string' ? state : Buffer.from(state.machine).toString('latin1')
  if (group !== PLACEMENT_SHARD) {
    const { start, end } = replica.shard
    for (const range of [{ start, end }, metadataRowsOf({ start, end })]) {
      const options = { reverse: false, itemsMax: PAGE_ITEMS, bytesMax: PAGE_BYTES, keysOnly: false }
      const page = await data.scan({ ...range, ...options })
      for (const { key, value } of page.items) records.set(key, Buffer.from(value).toString('latin1'))
    }
  }
  return { store: store.id, appliedIndex, records, machine }
}

function difference(one: Copy, other: Copy): string | undefined {
  const where = `${one.store} and ${other.store}, both at index ${one.appliedIndex}`
  for (const key of new Set([...one.records.keys(), ...other.records.keys()])) {
    if (one.records.get(key) !== other.records.get(key)) return `key ${JSON.stringify(key)} on ${where}`
  }
  return one.machine === other.machine ? undefined : `the state of the machine on ${where}`
}

/** A `ReplicaTable` for unit tests, by default on an empty, intact disk. */
import { silentEvents, silentLogger } from '../../src/base/index.ts'
import type { Replica } from '../../src/store/replica/replica.ts'
import { ReplicaTable, type TableOptions } from '../../src/store/replica/replica-table.ts'

export function tableOf(replicas: readonly Replica[] = [], options: Partial<TableOptions> = {}): ReplicaTable {
  const table = new ReplicaTable({
    log: { groups: () => new Map() },
    data: { state: () => undefined },
    events: silentEvents,
    logger: silentLogger,
    lossOf: () => undefined,
    ...options,
  })
  for (const replica of replicas) table.add(replica)
  return table
}

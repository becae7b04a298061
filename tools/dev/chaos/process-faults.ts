/** Process faults: kill, pause, graceful restart, and kill during a Raft snapshot. */

import type { ChaosCluster } from './chaos-cluster.ts'
import type { Fault } from './fault.ts'
import { hold, oneStore } from './fault.ts'

/** From well below to well above an election time-out, which is half a second to a second. */
const DOWN_MS = [100, 5_000] as const
const PAUSED_MS = [1_200, 6_000] as const
/** Long enough for the other stores to compact their logs under this load. */
const SNAPSHOT_DOWN_MS = [4_000, 8_000] as const
const SNAPSHOT_BEGINS_MS = [150, 2_500] as const

function majority(chaos: ChaosCluster): number {
  return Math.floor(chaos.cluster.ids.length / 2) + 1
}

/** The findings while these stores are down. There are none if no store is left to report them. */
function findingsWithout(chaos: ChaosCluster, ids: readonly string[]): string[] {
  if (ids.length === chaos.cluster.ids.length) return []
  return [ids.length === 1 ? 'store-unreachable' : 'shard-leaderless']
}

async function startAll(chaos: ChaosCluster, ids: readonly string[]): Promise<void> {
  for (const id of ids) chaos.cluster.start(id)
  await Promise.all(ids.map((id) => chaos.waitServing(id)))
  chaos.release(ids)
}

function killFault(name: string, weight: number, count: (chaos: ChaosCluster) => number): Fault {
  return {
    name,
    weight,
    async run(chaos, random, mark) {
      const wanted = count(chaos)
      const ids = wanted === 1 ? await oneStore(chaos, random) : chaos.reserve(wanted, random)
      if (ids.length === 0) return 'not now'
      mark.begins(`kill -9 of ${ids.join(', ')}`)
      await chaos.cluster.kill9(...ids)
      await mark.lasts(random.between(...DOWN_MS), ...findingsWithout(chaos, ids))
      mark.ends()
      await startAll(chaos, ids)
      return 'done'
    },
  }
}

function pauseFault(name: string, weight: number, count: (chaos: ChaosCluster) => number): Fault {
  return {
    name,
    weight,
    async run(chaos, random, mark) {
      const wanted = count(chaos)
      const ids = wanted === 1 ? await oneStore(chaos, random) : chaos.reserve(wanted, random)
      if (ids.length === 0) return 'not now'
      mark.begins(`SIGSTOP of ${ids.join(', ')}`)
      for (const id of ids) chaos.cluster.pause(id)
      await mark.lasts(random.between(...PAUSED_MS), ...findingsWithout(chaos, ids))
      for (const id of ids) chaos.cluster.continue(id)
      mark.ends()
      await Promise.all(ids.map((id) => chaos.waitServing(id)))
      chaos.release(ids)
      return 'done'
    },
  }
}

const restart: Fault = {
  name: 'restart',
  weight: 3,
  async run(chaos, random, mark) {
    const ids = await oneStore(chaos, random)
    const [id] = ids
    if (id === undefined) return 'not now'
    mark.begins(`graceful shutdown of ${id}`)
    const exit = await chaos.cluster.stop(id)
    if (exit.code !== 0) chaos.fail(`${id} exited with ${exit.signal ?? `code ${exit.code}`} on a graceful shutdown`)
    await mark.lasts(random.between(...DOWN_MS), 'store-unreachable')
    mark.ends()
    await chaos.start(id)
    chaos.release(ids)
    return 'done'
  },
}

const snapshotRestart: Fault = {
  name: 'kill-in-snapshot',
  weight: 2,
  async run(chaos, random, mark) {
    const ids = chaos.reserve(1, random)
    const [id] = ids
    if (id === undefined) return 'not now'
    mark.begins(`kill -9 of ${id} until it needs snapshots, and again while it gets them`)
    await chaos.cluster.kill9(id)
    await Promise.all([mark.lasts(random.between(...SNAPSHOT_DOWN_MS), 'store-unreachable'), chaos.writeBulk(random)])
    for (let round = random.between(1, 2); round > 0; round--) {
      chaos.cluster.start(id)
      await hold(random, ...SNAPSHOT_BEGINS_MS)
      await chaos.cluster.kill9(id)
    }
    mark.ends()
    await chaos.start(id)
    const installed = chaos.cluster.logged(id, 'snapshot_installed').length
    if (installed > 0) chaos.timeline.note(`${id} installed ${installed} snapshots`)
    chaos.release(ids)
    return 'done'
  },
}

export const PROCESS_FAULTS: readonly Fault[] = [
  killFault('kill', 5, () => 1),
  killFault('kill-majority', 2, majority),
  killFault('kill-all', 2, (chaos) => chaos.cluster.ids.length),
  pauseFault('pause', 5, () => 1),
  pauseFault('pause-majority', 2, majority),
  restart,
  snapshotRestart,
]

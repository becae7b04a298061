/** Gives a cluster the shards and leaders that it would have with a large data set. */
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import { type Client, FlotillaError } from '../../src/index.ts'

const TRANSFER_ATTEMPTS_MAX = 120
const TRANSFER_PAUSE_MS = 500

/** Splits the last shard at ascending keys. Shard `i` is then led by store `i`, and replicated on the stores after it. */
export async function spread({ admin }: Client, keys: readonly string[], storeIds: readonly string[]): Promise<void> {
  const dataShards = async () => (await admin.shards()).filter(({ kind }) => kind === 'data')
  const storeAt = (i: number): string => present(storeIds[i % storeIds.length], 'a store')
  for (const key of keys) {
    const last = (await dataShards()).find(({ end }) => end === null)
    await admin.split(present(last, 'the last shard').id, { key })
  }
  for (const [i, { id, replicas }] of (await dataShards()).entries()) {
    const current = new Set(replicas.map(({ store }) => store))
    const wanted = new Set(replicas.map((_, offset) => storeAt(i + offset)))
    const sources = [...current.difference(wanted)]
    for (const target of wanted.difference(current)) await admin.move(id, present(sources.pop(), 'a replica'), target)
    await transferLeader(admin, id, storeAt(i))
  }
}

/** A replica that lagged during the splits cannot lead until it has caught up. */
async function transferLeader(admin: Client['admin'], shard: number, store: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await admin.transferLeader(shard, store)
      return
    } catch (error) {
      const hasOperatorFailed = error instanceof FlotillaError && error.code === 'ABORTED'
      if (!hasOperatorFailed || attempt === TRANSFER_ATTEMPTS_MAX) throw error
      await sleep(TRANSFER_PAUSE_MS)
    }
  }
}

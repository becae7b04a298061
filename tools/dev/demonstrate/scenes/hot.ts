/** Load-based splitting spreads a hot range over stores, and a single hot key is reported as unsplittable. */
import { delay, poll } from '../../cluster/poll.ts'
import { quantilesText } from '../latencies.ts'
import type { Scenario } from '../scenario.ts'
import { seconds } from '../stage.ts'

/** Low, because the clients share the machine with the stores. */
const SPLIT_OPS = 400
const WAIT_MS = 180_000

interface Hot {
  readonly keys: readonly { readonly key: string; readonly shard: number; readonly readsPerSecond: number }[]
}

interface Explanation {
  readonly decisions: readonly {
    readonly action: string | null
    readonly reason: string
    /** Present only if a split was rejected because of a single hot key. */
    readonly numbers: { readonly hottestKeyShare?: number }
  }[]
}

export const hot: Scenario = {
  name: 'hot',
  shows:
    'a hot range splits by load and its parts are led by different stores; a single hot key is reported as not splittable',
  stage: () => ({ stores: 3, shards: 1, placement: { split: { opsPerSecond: SPLIT_OPS } } }),
  async play(stage, { clients }) {
    const range = Array.from({ length: 64 }, (_, i) => `hot/${String(i).padStart(2, '0')}`)
    const load = stage.load(range, { clients: clients * 2, thinkMs: 2, writes: 20 })
    const startedMs = performance.now()
    const isSpread = async (): Promise<boolean> => {
      const leaders = (await stage.cluster.dataShards()).map(({ leader }) => leader)
      return !leaders.includes(null) && new Set(leaders).size >= 2
    }
    await poll('the hot range is split and spread', WAIT_MS, isSpread)
    const splits = (await stage.operators()).filter(({ kind }) => kind === 'split')
    const shards = await stage.cluster.dataShards()
    stage.say(`${seconds(performance.now() - startedMs)} after the load began: ${splits.at(-1)?.reason}`)
    stage.claim(
      shards.every(({ start = '' }) => start === '' || start.startsWith('hot')),
      `cut at ${shards.map(({ start, leader }) => `${start === '' ? 'the beginning' : start} (led by ${leader})`).join(', ')}`,
    )
    stage.say(`latency: ${quantilesText(load.latencies.take())}`)
    load.aim(['hot/63'])
    // Look up the shard each time, because older samples may trigger another split.
    const { key, shard, reason } = await poll('the hot key is reported as unsplittable', WAIT_MS, async () => {
      const { keys } = await stage.admin<Hot>('hot')
      const found = keys.find((each) => each.key === 'hot/63' && each.readsPerSecond > SPLIT_OPS / 2)
      if (found === undefined) return undefined
      const { decisions } = await stage.admin<Explanation>(`explain?shard=${found.shard}`)
      const refusal = decisions.find(({ action, numbers }) => action === null && numbers.hottestKeyShare !== undefined)
      return refusal === undefined ? undefined : { ...found, reason: refusal.reason }
    })
    stage.say(`then all of it went to ${key}; \`flotilla explain ${shard}\` says: ${reason}`)
    await delay(2_000)
    const events = stage.cluster.running.flatMap((id) => stage.cluster.logged(id, 'hot_key_found'))
    stage.claim(events.length > 0, `${events.length} event hot_key_found`)
    const { length } = load.failures
    stage.claim(length === 0, `${length} operations failed ${load.failures.slice(0, 3).join('; ')}`)
  },
}

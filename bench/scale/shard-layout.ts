/** Reads where a running cluster keeps its replicas. */
import { present } from '../../src/base/index.ts'
import { fetchText, waitUntilReady } from '../../src/subprocess/index.ts'
import type { RunningFlotilla } from '../systems/index.ts'

/** The stores of each shard. */
type Layout = readonly (readonly string[])[]

/** The tolerance of replica balancing at eight replicas per store. */
const DEVIATION_MAX = 1
/** Several planning rounds. */
const QUIET_MS = 3_000
const BALANCE_MS_MAX = 600_000

/** Waits until replicas are evenly spread and none moves. Returns the mean number of peers per store. */
export async function peersOnceBalanced({ launcher, stores, storeIds }: RunningFlotilla): Promise<number> {
  const url = `http://${launcher.address(present(storeIds[0], 'a store'))}/admin/shards?limit=1000`
  let layout: Layout = []
  let changedMs = performance.now()
  const probe = async (): Promise<boolean | string> => {
    const response = await fetchText(url)
    if (response?.status !== 200) return 'the shards cannot be listed'
    const { shards }: { shards: { replicas: { store: string }[] }[] } = JSON.parse(response.body)
    const current = shards.map(({ replicas }) => replicas.map(({ store }) => store))
    if (String(current) !== String(layout)) changedMs = performance.now()
    layout = current
    return (isEven(layout, storeIds) && performance.now() - changedMs >= QUIET_MS) || 'the replicas are not balanced'
  }
  await waitUntilReady(stores, probe, BALANCE_MS_MAX)
  return storeIds.reduce((sum, id) => sum + new Set(shardsOn(layout, id).flat()).size - 1, 0) / storeIds.length
}

function isEven(layout: Layout, ids: readonly string[]): boolean {
  const mean = layout.flat().length / ids.length
  return ids.every((id) => Math.abs(shardsOn(layout, id).length - mean) <= DEVIATION_MAX)
}

function shardsOn(layout: Layout, id: string): Layout {
  return layout.filter((stores) => stores.includes(id))
}

/** A cluster with latency in virtual time, and callers that keep it busy. */
import { randomUUID } from 'node:crypto'
import { SeededRandom } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { RouterClient } from '../../../src/client/router-client.ts'
import { newClientWorld } from '../../../src/system/adapters.ts'
import { onlyShard } from '../../support/cluster/admin.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

export function withShards(
  stores: number,
  splitKeys: readonly string[],
  body: (cluster: TestCluster) => Promise<void>,
) {
  return TestCluster.with({ stores, placement: { schedulers: [] } }, async (cluster) => {
    if (splitKeys.length > 0) await cluster.settle((await cluster.split(await onlyShard(cluster), ...splitKeys)).length)
    cluster.hub.faults = { delayMsMin: 1, delayMsMax: 3 }
    for (const files of cluster.files.values()) files.syncDelayMs = 2
    await body(cluster)
  })
}

/** Runs `body` while the callers loop. Fails if any of them does. */
export async function beside(callers: number, loop: (caller: number) => Promise<unknown>, body: () => Promise<void>) {
  let isStopped = false
  const loops = Array.from({ length: callers }, async (_, caller) => {
    while (!isStopped) await loop(caller)
  })
  await Promise.race([body(), ...loops]).finally(() => {
    isStopped = true
  })
  await Promise.all(loops)
}

export function newClient(cluster: TestCluster, seed: number, isExactlyOnce: boolean): Client {
  const world = { ...newClientWorld(), random: new SeededRandom(seed) }
  return new RouterClient(cluster.addRouter(), async () => {}, undefined, world, isExactlyOnce ? randomUUID : undefined)
}

export async function durationOf(call: Promise<unknown>): Promise<number> {
  const startedMs = performance.now()
  await call
  return performance.now() - startedMs
}

/** A simulated process with a router and no store, like an application connected over NATS. */
import { createRouter, type Router } from '../../router/index.ts'
import { CONNECTIONS, FrameTransport } from '../../transport/index.ts'
import type { Network, SimulatedWire } from './network.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import { CLUSTER_ID } from './simulated-store.ts'

export function openClientProcess(process: SimulatedProcess, network: Network, stores: readonly string[]): Router {
  const { clock, random, name } = process
  const wireOf: SimulatedWire[] = []
  for (const channels of CONNECTIONS.client) {
    const wire = network.connect(process, name)
    for (const channel of channels) wireOf[channel] = wire
  }
  const transport = new FrameTransport(
    { clusterId: CLUSTER_ID, address: name, incarnation: '', clock, random },
    wireOf,
    network.brokerPort('client', wireOf),
  )
  let next = random.below(stores.length)
  return createRouter({
    clock,
    random,
    transport,
    anyStore: () => stores[next++ % stores.length] ?? '',
    close: () => transport.close(),
  })
}

/** Injects faults between simulated hosts and their brokers, one at a time, while the world has faults. */
import type { Hosts } from '../sim/hosts.ts'
import type { World } from '../sim/world.ts'

const FAULTS: Readonly<Record<string, (hosts: Hosts, host: number) => unknown>> = {
  'host-silent': (hosts, host) => hosts.isolate(host),
  'host-pair-cut': (hosts, host) => hosts.cut(host, (host + 1) % hosts.count),
  'broker-frozen': (hosts, host) => hosts.frozen.add(host),
  'routes-cut': (hosts) => Object.assign(hosts, { areRoutesCut: true }),
  'hosts-distant': (hosts) => Object.assign(hosts, { delayUs: 75_000 }),
}

export async function runHostNemesis(world: World, hosts: Hosts): Promise<void> {
  const { random } = world
  while (world.hasFaults) {
    const name = random.pick(Object.keys(FAULTS)) ?? ''
    const host = random.below(hosts.count)
    FAULTS[name]?.(hosts, host)
    world.counts.add(name)
    world.log('nemesis', `${name} at host ${host}`)
    await world.sleep(random.between(300, 8_000))
    hosts.heal()
    await world.sleep(random.below(4_000))
  }
}

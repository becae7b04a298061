/**
 * A network namespace for one store, for packet-level faults. It has two veth links: one to the broker, which faults
 * affect, and one for HTTP, which stays up. Requires Linux, iproute2 and permission to create namespaces.
 */
import { spawnSync } from 'node:child_process'

export const NO_NAMESPACES = 'link faults require permission to create network namespaces'

/** The side of the broker link that receives no packets. */
export type DropDirection = 'store' | 'broker'

/** An unused MAC address. The receiver silently drops frames sent to it. */
const UNUSED_ADDRESS = '02:00:00:00:00:01'
/** One /30 in 10.64.0.0/10 per link. */
const ADDRESSES_PER_NAMESPACE = 8
const NAMESPACES_PER_PROCESS_MAX = 16

const made = new Set<NetworkNamespace>()
process.once('exit', () => {
  for (const namespace of made) namespace.remove()
})

interface Cable {
  readonly hostLink: string
  readonly hostAddress: string
  readonly link: string
  readonly address: string
}

export class NetworkNamespace {
  readonly name: string
  readonly #broker: Cable
  readonly #operator: Cable

  private constructor(number: number) {
    this.name = `flotilla-${process.pid}-${number}`
    this.#broker = cable(number, 'b', 0)
    this.#operator = cable(number, 'o', ADDRESSES_PER_NAMESPACE / 2)
  }

  /** `count` namespaces, or none where they cannot be made. */
  static make(count: number): readonly NetworkNamespace[] {
    if (process.platform !== 'linux' || count > NAMESPACES_PER_PROCESS_MAX) return []
    const namespaces = Array.from({ length: count }, (_, number) => new NetworkNamespace(number))
    for (const namespace of namespaces) {
      made.add(namespace)
      if (namespace.#make()) continue
      for (const each of namespaces) each.remove()
      return []
    }
    return namespaces
  }

  /** The host's address on the broker link. */
  get brokerHost(): string {
    return this.#broker.hostAddress
  }

  /** The store's address on the HTTP link. */
  get storeHost(): string {
    return this.#operator.address
  }

  /** Wraps a command to run in the namespace. */
  inside(command: readonly string[]): string[] {
    return ['ip', 'netns', 'exec', this.name, ...command]
  }

  /** Takes the broker link down. */
  pull(): void {
    must('link', 'set', this.#broker.hostLink, 'down')
  }

  /** Drops the packets sent to one side. */
  dropPackets(who: DropDirection): void {
    const { hostLink, hostAddress, link, address } = this.#broker
    if (who === 'broker') must('-n', this.name, ...neighbour(hostAddress, link))
    else must(...neighbour(address, hostLink))
  }

  /** Restores the broker link. */
  heal(): void {
    const { hostLink, hostAddress, link, address } = this.#broker
    must('link', 'set', hostLink, 'up')
    // These entries exist only after `dropPackets`.
    ip('-n', this.name, 'neigh', 'del', hostAddress, 'dev', link)
    ip('neigh', 'del', address, 'dev', hostLink)
  }

  remove(): void {
    if (!made.delete(this)) return
    // Delete the links now, because the kernel removes them asynchronously.
    for (const { hostLink } of [this.#broker, this.#operator]) ip('link', 'del', hostLink)
    ip('netns', 'del', this.name)
  }

  #make(): boolean {
    if (!ip('netns', 'add', this.name) || !ip('-n', this.name, 'link', 'set', 'lo', 'up')) return false
    return [this.#broker, this.#operator].every(
      ({ hostLink, hostAddress, link, address }) =>
        ip('link', 'add', hostLink, 'type', 'veth', 'peer', 'name', link, 'netns', this.name) &&
        ip('address', 'add', `${hostAddress}/30`, 'dev', hostLink) &&
        ip('link', 'set', hostLink, 'up') &&
        ip('-n', this.name, 'address', 'add', `${address}/30`, 'dev', link) &&
        ip('-n', this.name, 'link', 'set', link, 'up'),
    )
  }
}

/** Addresses derive from the process id, so that concurrent runs do not collide. */
function cable(number: number, kind: string, offset: number): Cable {
  const first = (process.pid * NAMESPACES_PER_PROCESS_MAX + number) * ADDRESSES_PER_NAMESPACE + offset
  const host = (place: number): string => `10.${64 + ((place >> 16) & 0x3f)}.${(place >> 8) & 0xff}.${place & 0xff}`
  return {
    hostLink: `fl${process.pid.toString(36)}${kind}${number}`,
    hostAddress: host(first + 1),
    link: `${kind}0`,
    address: host(first + 2),
  }
}

function neighbour(address: string, link: string): string[] {
  return ['neigh', 'replace', address, 'lladdr', UNUSED_ADDRESS, 'dev', link, 'nud', 'permanent']
}

function must(...words: readonly string[]): void {
  if (!ip(...words)) throw new Error(`ip ${words.join(' ')} failed`)
}

function ip(...words: readonly string[]): boolean {
  return spawnSync('ip', words, { stdio: 'ignore' }).status === 0
}

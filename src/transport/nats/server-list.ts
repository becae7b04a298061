/**
 * Which NATS servers may be tried, and in which order: those that were configured, then those that servers of their cluster have told of. Knows no
 * connection; a wire asks it when it needs one and tells it where it got one.
 */
import type { Random } from '../../base/index.ts'
import { type BrokerAddress, hostPort, parseBrokerAddress } from './broker-address.ts'

/** Where to connect to, and whether encryption may be left out. */
export type BrokerServer = Pick<BrokerAddress, 'host' | 'port' | 'isEncrypted'>

/** A cluster of NATS that names more is odd; who names thousands must not cost us anything. */
const TOLD_MAX = 32

export class ServerList {
  #configured: readonly BrokerServer[]
  #told: readonly BrokerServer[] = []

  /** `random` spreads many processes over the servers; without it they are tried as they were written. */
  constructor(configured: readonly BrokerServer[], random?: Random) {
    this.#configured = random === undefined ? configured : shuffled(configured, random)
  }

  /** All of them, once each, the configured ones first. */
  inTurn(first?: BrokerServer): BrokerServer[] {
    const unique = new Map<string, BrokerServer>()
    for (const server of [...(first === undefined ? [] : [first]), ...this.#configured, ...this.#told]) {
      const name = hostPort(server)
      if (!unique.has(name)) unique.set(name, server)
    }
    return [...unique.values()]
  }

  /** Somebody was connected to `server`, or refused by it: the next search begins behind it. */
  passOn(server: BrokerServer): void {
    const place = this.#configured.findIndex((each) => hostPort(each) === hostPort(server))
    this.#configured = [...this.#configured.slice(place + 1), ...this.#configured.slice(0, place + 1)]
  }

  /** What a server says of its cluster: `host:port`. It replaces what was said before. */
  learn(addresses: readonly string[]): void {
    // One that may only be spoken with encrypted speaks for a cluster of that kind.
    const isEncrypted = this.#configured.some((server) => server.isEncrypted)
    this.#told = addresses.slice(0, TOLD_MAX).flatMap((text) => {
      const address = parseBrokerAddress(text)
      return typeof address === 'string' ? [] : [{ host: address.host, port: address.port, isEncrypted }]
    })
  }
}

function shuffled<T>(items: readonly T[], random: Random): T[] {
  const left = [...items]
  return items.map(() => left.splice(random.below(left.length), 1)[0] as T)
}

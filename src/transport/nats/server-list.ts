/** The NATS servers to try, in order: the configured ones, then those advertised by their cluster. */
import type { Random } from '../../base/index.ts'
import { type BrokerAddress, hostPort, parseBrokerAddress } from './broker-address.ts'

export type BrokerServer = Pick<BrokerAddress, 'host' | 'port' | 'isEncrypted'>

/** Bounds the number of advertised servers, above the size of any usual NATS cluster. */
const ADVERTISED_MAX = 32

export class ServerList {
  #configured: readonly BrokerServer[]
  #advertised: readonly BrokerServer[] = []

  /** With `random`, the order is shuffled to spread processes over the servers. */
  constructor(configured: readonly BrokerServer[], random?: Random) {
    this.#configured = random === undefined ? configured : shuffled(configured, random)
  }

  /** Returns all servers without duplicates. */
  inTurn(first?: BrokerServer): BrokerServer[] {
    const unique = new Map<string, BrokerServer>()
    for (const server of [...(first === undefined ? [] : [first]), ...this.#configured, ...this.#advertised]) {
      const name = hostPort(server)
      if (!unique.has(name)) unique.set(name, server)
    }
    return [...unique.values()]
  }

  /** Rotates the list, so that the next search starts after `server`. */
  rotatePast(server: BrokerServer): void {
    const index = this.#configured.findIndex((each) => hostPort(each) === hostPort(server))
    this.#configured = [...this.#configured.slice(index + 1), ...this.#configured.slice(0, index + 1)]
  }

  /** Replaces the advertised servers, given as `host:port`. */
  learn(addresses: readonly string[]): void {
    // If a configured server requires TLS, so do the advertised ones.
    const isEncrypted = this.#configured.some((server) => server.isEncrypted)
    this.#advertised = addresses.slice(0, ADVERTISED_MAX).flatMap((text) => {
      const address = parseBrokerAddress(text)
      return typeof address === 'string' ? [] : [{ host: address.host, port: address.port, isEncrypted }]
    })
  }
}

function shuffled<T>(items: readonly T[], random: Random): T[] {
  const left = [...items]
  return items.map(() => left.splice(random.below(left.length), 1)[0] as T)
}

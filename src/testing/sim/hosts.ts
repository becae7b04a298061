/** Simulated hosts, each with its own broker. As in a NATS cluster, a message crosses at most one route. */
export class Hosts {
  readonly count: number
  /** The one-way delay between two hosts. */
  delayUs = 0
  areRoutesCut = false
  /** Brokers that keep their connections open but forward nothing. */
  readonly frozen = new Set<number>()
  readonly #cuts = new Set<string>()
  readonly #placed = new Map<string, number>()

  /** Places the stores round-robin. Other processes follow when they first connect. */
  constructor(count: number, stores: readonly string[]) {
    this.count = count
    for (const store of stores) this.hostOf(store)
  }

  hostOf(address: string): number {
    const host = this.#placed.get(address) ?? this.#placed.size % this.count
    this.#placed.set(address, host)
    return host
  }

  /** Drops all packets between two hosts. */
  cut(one: number, other: number): void {
    if (one !== other) this.#cuts.add(`${one} ${other}`).add(`${other} ${one}`)
  }

  isolate(host: number): void {
    for (let other = 0; other < this.count; other++) this.cut(host, other)
  }

  heal(): void {
    this.delayUs = 0
    this.areRoutesCut = false
    this.frozen.clear()
    this.#cuts.clear()
  }

  /** Returns the delay of a message between two connections, which is infinite if the message is dropped. */
  latencyUs(from: Attachment, to: Attachment): number {
    if (this.frozen.has(from.broker) || this.frozen.has(to.broker)) return Number.POSITIVE_INFINITY
    if (this.areRoutesCut && from.broker !== to.broker) return Number.POSITIVE_INFINITY
    const [sender, receiver] = [this.hostOf(from.address), this.hostOf(to.address)]
    return this.#hopUs(sender, from.broker) + this.#hopUs(from.broker, to.broker) + this.#hopUs(to.broker, receiver)
  }

  #hopUs(from: number, to: number): number {
    if (from === to) return 0
    return this.#cuts.has(`${from} ${to}`) ? Number.POSITIVE_INFINITY : this.delayUs
  }
}

interface Attachment {
  readonly address: string
  /** The host of the broker. */
  readonly broker: number
}

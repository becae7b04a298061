/**
 * The simulated network, with NATS semantics: at most once, and ordered per connection and address. It can also
 * duplicate and reorder frames, which must not affect safety. Everything above the `Wire` port is production code.
 */

import { crc32 } from 'node:zlib'
import { LIMITS, type SeededRandom } from '../../base/index.ts'
import type { BrokerPort, Wire } from '../../transport/index.ts'
import type { FaultCounts } from '../nemesis/fault-counts.ts'
import type { Hosts } from './hosts.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import type { Timeline } from './timeline.ts'

/** Random per-frame faults. */
export interface NetworkFaults {
  readonly lostPerMille: number
  readonly repeatedPerMille: number
  /** Frames that may overtake earlier ones. */
  readonly reorderedPerMille: number
  readonly delayUsMin: number
  readonly delayUsMax: number
  /** Frames delayed by up to `spikeUsMax`, along with later frames on the link. */
  readonly spikePerMille: number
  readonly spikeUsMax: number
  /** Bytes that may wait for one connection before the broker drops it as a slow consumer. */
  readonly pendingBytesMax: number
}

export const FAULTLESS_NETWORK: NetworkFaults = {
  lostPerMille: 0,
  repeatedPerMille: 0,
  reorderedPerMille: 0,
  delayUsMin: 150,
  delayUsMax: 600,
  spikePerMille: 0,
  spikeUsMax: 0,
  pendingBytesMax: Number.POSITIVE_INFINITY,
}

/** The path from one connection to one subject. */
interface Link {
  readonly from: string
  readonly to: string
  readonly subject: string
  /** The earliest arrival time that preserves order. An address's subjects share it, which joined frames rely on. */
  readonly order: { busyUntilUs: number }
}

interface Subscription {
  readonly wire: SimulatedWire
  readonly deliver: (bytes: Uint8Array) => void
}

/** Called for each published frame, for traces. */
export type FrameObserver = (outcome: 'sent' | 'lost' | 'cut', from: string, to: string, bytes: Uint8Array) => void

export class Network {
  faults: NetworkFaults = FAULTLESS_NETWORK
  /** Undefined for a single broker that every process reaches. */
  hosts: Hosts | undefined
  observe: FrameObserver = () => {}
  readonly #timeline: Timeline
  readonly #random: SeededRandom
  readonly #counts: FaultCounts
  /** In subscription order. Duplicate processes can share a subject. */
  readonly #subscriptions = new Map<string, readonly Subscription[]>()
  readonly #wires = new Set<SimulatedWire>()
  readonly #cuts = new Set<string>()
  readonly #clogs = new Map<string, number>()
  #isUp = true

  constructor(timeline: Timeline, random: SeededRandom, counts: FaultCounts) {
    this.#timeline = timeline
    this.#random = random
    this.#counts = counts
  }

  get isUp(): boolean {
    return this.#isUp
  }

  connect(process: SimulatedProcess, address: string): SimulatedWire {
    const wire = new SimulatedWire(this, process, address)
    this.#wires.add(wire)
    if (this.#isUp) wire.setOpen(true)
    return wire
  }

  /** Attaches a process's connections to a random broker. Returns undefined if there is only one. */
  brokerPort(role: BrokerPort['role'], connections: readonly SimulatedWire[]): BrokerPort | undefined {
    const [main] = connections
    if (this.hosts === undefined || main === undefined) return undefined
    const brokers = Array.from({ length: this.hosts.count }, (_, host) => String(host))
    const first = this.#random.below(brokers.length)
    for (const wire of connections) wire.broker = first
    return {
      role,
      list: () => brokers,
      current: () => (main.isOpen ? String(main.broker) : undefined),
      activity: () => main.received,
      probe: (broker) => Object.assign(this.connect(main.process, main.address), { broker: Number(broker) }),
      moveTo: (broker) => {
        this.#counts.add('broker-switch')
        for (const wire of new Set(connections)) {
          wire.setOpen(false)
          wire.broker = Number(broker)
          // The handshake takes three round trips.
          this.#reconnect(wire, 1_000 + Math.min(1_000_000, 3 * (this.hosts?.latencyUs(wire, wire) ?? 0)))
        }
      },
    }
  }

  /** Stops the broker, dropping all connections and frames in flight. */
  stopBroker(): void {
    if (!this.#isUp) return
    this.#counts.add('broker-stop')
    this.#isUp = false
    for (const wire of [...this.#wires]) wire.setOpen(false)
  }

  /** Starts the broker. Processes reconnect after individual delays. */
  startBroker(): void {
    if (this.#isUp) return
    this.#isUp = true
    for (const wire of this.#wires) this.#reconnect(wire, this.#random.between(1_000, 250_000))
  }

  /** Drops some connections of one process, which then reconnects. */
  disconnect(address: string): void {
    for (const wire of [...this.#wires])
      if (wire.address === address && wire.isOpen && !this.#random.chance(400)) this.#drop(wire, 'disconnect')
  }

  /** Loses every frame from one address to another until `mend`. */
  cut(from: string, to: string): void {
    if (from !== to) this.#cuts.add(`${from}>${to}`)
  }

  mend(from: string, to: string): void {
    this.#cuts.delete(`${from}>${to}`)
  }

  /** Holds the frames from one address to another until `untilUs`, preserving their order. */
  clog(from: string, to: string, untilUs: number): void {
    this.#clogs.set(`${from}>${to}`, untilUs)
    this.#counts.add('clog')
  }

  /** Holds the frames from all addresses to this one until `untilUs`. */
  holdInput(to: string, untilUs: number): void {
    this.#clogs.set(`>${to}`, untilUs)
  }

  /** Removes all injected faults. */
  heal(): void {
    this.faults = FAULTLESS_NETWORK
    this.#cuts.clear()
    this.#clogs.clear()
    this.hosts?.heal()
    this.startBroker()
  }

  // For SimulatedWire

  subscribe(subject: string, wire: SimulatedWire, deliver: (bytes: Uint8Array) => void): void {
    this.#subscriptions.set(subject, [...this.#listeners(subject), { wire, deliver }])
  }

  /** Whether the subject has a connected subscriber, even a paused one. */
  hasListener(subject: string): boolean {
    return this.#listeners(subject).some(({ wire }) => wire.isOpen)
  }

  /** The process has closed the connection, or is dead. */
  detach(wire: SimulatedWire): void {
    this.#wires.delete(wire)
    for (const subject of this.#subscriptions.keys()) {
      const left = this.#listeners(subject).filter((each) => each.wire !== wire)
      if (left.length === 0) this.#subscriptions.delete(subject)
      else this.#subscriptions.set(subject, left)
    }
  }

  #listeners(subject: string): readonly Subscription[] {
    return (this.#subscriptions.get(subject) ?? []).filter(({ wire }) => wire.isAttached)
  }

  publish(wire: SimulatedWire, link: Link, bytes: Uint8Array): void {
    const { faults } = this
    if (this.#cuts.size > 0 && this.#cuts.has(`${link.from}>${link.to}`)) {
      this.#counts.add('frame-cut')
      this.observe('cut', link.from, link.to, bytes)
      return
    }
    const random = this.#random
    if (random.chance(faults.lostPerMille)) {
      this.#counts.add('frame-lost')
      this.observe('lost', link.from, link.to, bytes)
      return
    }
    this.observe('sent', link.from, link.to, bytes)
    let delayUs = random.between(faults.delayUsMin, faults.delayUsMax)
    if (random.chance(faults.spikePerMille)) {
      delayUs += random.below(faults.spikeUsMax)
      this.#counts.add('frame-delayed')
    }
    const { nowUs } = this.#timeline
    const clogged = this.#clogs.size === 0 ? 0 : this.#cloggedUntilUs(link)
    let dueUs = Math.max(nowUs + delayUs, clogged)
    if (random.chance(faults.reorderedPerMille)) {
      dueUs += random.below(20_000)
      this.#counts.add('frame-reordered')
    } else {
      dueUs = Math.max(dueUs, link.order.busyUntilUs)
      link.order.busyUntilUs = dueUs
    }
    const detail = crc32(bytes)
    this.#carry(wire, link, bytes, dueUs, detail)
    if (random.chance(faults.repeatedPerMille)) {
      this.#counts.add('frame-repeated')
      this.#carry(wire, link, bytes, dueUs + random.below(50_000), detail)
    }
  }

  #cloggedUntilUs({ from, to }: Link): number {
    return Math.max(this.#clogs.get(`${from}>${to}`) ?? 0, this.#clogs.get(`>${to}`) ?? 0)
  }

  #carry(wire: SimulatedWire, link: Link, bytes: Uint8Array, dueUs: number, detail: number): void {
    for (const subscription of this.#subscriptions.get(link.subject) ?? [])
      this.#carryTo(subscription, wire, link, bytes, dueUs, detail)
  }

  #carryTo(
    { wire: receiver, deliver }: Subscription,
    wire: SimulatedWire,
    link: Link,
    bytes: Uint8Array,
    dueUs: number,
    detail: number,
  ): void {
    const latencyUs = this.hosts?.latencyUs(wire, receiver) ?? 0
    if (latencyUs === Number.POSITIVE_INFINITY) return
    const { run: sentOn } = wire
    const { run: receivedOn } = receiver
    receiver.pendingBytes += bytes.length
    if (receiver.isOpen && receiver.pendingBytes > this.faults.pendingBytesMax) this.#drop(receiver, 'slow-consumer')
    receiver.process.arrival(
      dueUs + latencyUs - this.#timeline.nowUs,
      () => {
        // A disconnect on either side, or a partition, drops frames in flight.
        if (receiver.run !== receivedOn) return
        receiver.pendingBytes -= bytes.length
        if (wire.lostRun === sentOn) return
        if (this.#cuts.size > 0 && this.#cuts.has(`${link.from}>${link.to}`)) {
          this.#counts.add('frame-cut')
          return
        }
        receiver.received++
        deliver(bytes)
      },
      detail,
    )
  }

  #drop(wire: SimulatedWire, reason: 'disconnect' | 'slow-consumer'): void {
    this.#counts.add(reason)
    wire.setOpen(false)
    this.#reconnect(wire, this.#random.between(1_000, 2_000_000))
  }

  #reconnect(wire: SimulatedWire, delayUs: number): void {
    wire.process.arrival(delayUs, () => {
      if (this.#isUp && this.#wires.has(wire)) wire.setOpen(true)
    })
  }
}

/** One connection of one process to the broker. */
export class SimulatedWire implements Wire {
  readonly payloadBytesMax = LIMITS.frameBytesMax
  readonly process: SimulatedProcess
  readonly address: string
  readonly #network: Network
  readonly #links = new Map<string, Link>()
  #onChange: (() => void) | undefined
  #isOpen = false
  #isClosed = false
  /** The connection generation, incremented on connect and disconnect. */
  run = 0
  /** Bytes in flight to this connection, or queued while its process is paused. */
  pendingBytes = 0
  /** The last generation that the broker dropped, along with its frames in flight. */
  lostRun = -1
  /** The host of its broker. */
  broker = 0
  received = 0

  constructor(network: Network, process: SimulatedProcess, address: string) {
    this.#network = network
    this.process = process
    this.address = address
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  get isAttached(): boolean {
    return !this.#isClosed && this.process.isAlive
  }

  publish(subject: string, bytes: Uint8Array): boolean {
    if (!this.#isOpen) return false
    // A dead process must not observe its own death.
    if (!this.process.effect()) return true
    let link = this.#links.get(subject)
    if (link === undefined) {
      const to = subject.slice(subject.lastIndexOf('.') + 1)
      const order = [...this.#links.values()].find((each) => each.to === to)?.order ?? { busyUntilUs: 0 }
      link = { from: this.address, to, subject, order }
      this.#links.set(subject, link)
    }
    this.#network.publish(this, link, Buffer.from(bytes))
    return true
  }

  async reaches(subject: string, bytes: Uint8Array): Promise<boolean | undefined> {
    return this.publish(subject, bytes) ? this.#network.hasListener(subject) : undefined
  }

  subscribe(subject: string, deliver: (bytes: Uint8Array) => void): void {
    this.#network.subscribe(subject, this, deliver)
  }

  watch(onChange: () => void): void {
    this.#onChange = onChange
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#isOpen = false
    this.#network.detach(this)
  }

  /** For the network only. */
  setOpen(isOpen: boolean): void {
    if (this.#isClosed || isOpen === this.#isOpen) return
    if (!isOpen) this.lostRun = this.run
    this.run++
    this.pendingBytes = 0
    this.#isOpen = isOpen
    if (this.process.isAlive) this.process.arrival(0, () => this.#onChange?.())
  }
}

/**
 * Measures one connection to a broker: the broker's round-trip time, and which stores respond through it.
 *
 * | message | subject after `flotilla.CLUSTER.p.` | text |
 * |---|---|---|
 * | echo | `MONITOR.ADDRESS` | `echo SENT_MS` |
 * | ping | `all` | `ping SENT_MS ADDRESS MONITOR` |
 * | pong | `MONITOR.ADDRESS` | `pong SENT_MS STORE moving`, or `staying` |
 *
 * Unknown kinds and further words are ignored.
 */
import { bytesToLatin1, type Clock, latin1ToBytes } from '../../base/index.ts'
import { isAddress } from '../subject.ts'
import type { Wire } from '../wire.ts'

export interface MonitorOwner {
  readonly clusterId: string
  readonly address: string
  readonly clock: Clock
}

const SAMPLES = 5
const MESSAGE_BYTES_MAX = 1024
const STORES_MAX = 10_000

/** The recent responses of a broker or store. */
export class Responses {
  lastMs = Number.NEGATIVE_INFINITY
  /** Whether the store is about to move to a nearer broker. */
  isMoving = false
  readonly #samples: number[] = []

  /** The minimum of the recent samples, which excludes queueing and scheduling delays. Infinite without samples. */
  get rttMs(): number {
    return Math.min(...this.#samples)
  }

  record(sentMs: number, nowMs: number): void {
    this.lastMs = nowMs
    if (this.#samples.push(nowMs - sentMs) > SAMPLES) this.#samples.shift()
  }
}

export class ConnectionMonitor {
  readonly broker = new Responses()
  readonly stores = new Map<string, Responses>()
  readonly wire: Wire
  readonly #owner: MonitorOwner
  readonly #id: string

  /** `id` must differ between the monitors of all processes with this address. */
  constructor(owner: MonitorOwner, id: string, wire: Wire) {
    this.wire = wire
    this.#owner = owner
    this.#id = id
    this.#subscribe(`${id}.${owner.address}`, (tokens) => this.#receive(tokens))
  }

  answerPings(isMoving: () => boolean): void {
    const { address } = this.#owner
    this.#subscribe('all', ([kind, sentMs, from = '', id = '']) => {
      if (kind !== 'ping' || from === address || !isAddress(from) || !isAddress(id)) return
      this.#publish(`${id}.${from}`, `pong ${sentMs} ${address} ${isMoving() ? 'moving' : 'staying'}`)
    })
  }

  send(withPing: boolean): void {
    const { address, clock } = this.#owner
    this.#publish(`${this.#id}.${address}`, `echo ${clock.nowMs()}`)
    if (withPing) this.#publish('all', `ping ${clock.nowMs()} ${address} ${this.#id}`)
  }

  /** Returns the stores that have responded since the given time. */
  reached(sinceMs: number): string[] {
    return [...this.stores].flatMap(([store, { lastMs }]) => (lastMs >= sinceMs ? [store] : []))
  }

  #receive([kind, sent, store = '', intent]: readonly string[]): void {
    const [sentMs, nowMs] = [Number(sent), this.#owner.clock.nowMs()]
    if (!Number.isFinite(sentMs) || sentMs > nowMs) return
    if (kind === 'echo') this.broker.record(sentMs, nowMs)
    if (kind !== 'pong' || !isAddress(store)) return
    const responses = this.stores.get(store) ?? new Responses()
    if (this.stores.size < STORES_MAX) this.stores.set(store, responses)
    responses.record(sentMs, nowMs)
    responses.isMoving = intent === 'moving'
  }

  #subscribe(suffix: string, receive: (tokens: readonly string[]) => void): void {
    this.wire.subscribe(`flotilla.${this.#owner.clusterId}.p.${suffix}`, (bytes) => {
      if (bytes.length <= MESSAGE_BYTES_MAX) receive(bytesToLatin1(bytes).split(' '))
    })
  }

  #publish(suffix: string, text: string): void {
    this.wire.publish(`flotilla.${this.#owner.clusterId}.p.${suffix}`, latin1ToBytes(text))
  }
}

/**
 * The port through which the broker selector sees and changes a process's broker. NATS and the simulator implement it.
 */
import type { Wire } from '../wire.ts'

export interface BrokerPort {
  /** Stores answer pings; clients and storeless gateways only send them. */
  readonly role: 'store' | 'client'
  /** The known brokers, as `host:port`. */
  list(): readonly string[]
  /** The broker of the main connection, or undefined while it is connecting. */
  current(): string | undefined
  /** Like `current`, but only if that broker accepts clients without credentials. */
  anonymousBroker?(): string | undefined
  /** A counter that changes whenever the main connection receives anything. */
  activity(): number
  /** Opens a temporary connection to exactly this broker. */
  probe(broker: string): Wire
  /** Moves all permanent connections to this broker. For the current one, it replaces them. */
  moveTo(broker: string): void
}

export interface NetworkReport {
  /** Null if the process has no broker that responds. */
  readonly broker: string | null
  readonly brokerRttMs: number | null
  /** The largest number of brokers that the process has known. */
  readonly brokers: number
  /** How often the selector has moved the process. */
  readonly switches: number
  readonly peers: readonly { readonly store: string; readonly reachable: boolean; readonly rttMs: number | null }[]
}

/** The selector as the rest of the process sees it. */
export interface NetworkMonitor {
  /** The broker that the process has recently been forced to leave, if any. */
  readonly abandonedBroker: string | undefined
  /** The broker in use, if it accepts clients without credentials. */
  readonly anonymousBroker: string | undefined
  /** Reports that a peer has fallen silent. */
  suspect(): void
  /** Returns the round-trip time to a store, or 0 if it is unknown. */
  rttMs(store: string): number
  report(): NetworkReport
}

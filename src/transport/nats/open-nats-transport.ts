/** Opens a transport over NATS: nats-server, a cluster of them, or the embedded broker. */

import { present, silentLogger } from '../../base/index.ts'
import { CHANNELS, CONNECTIONS, CONTROL, channelName } from '../channels.ts'
import { checkTransportOptions, FrameTransport, type TransportOptions } from '../frame-transport.ts'
import type { BrokerPort } from '../selection/broker-port.ts'
import type { Transport } from '../transport.ts'
import { hostPort } from './broker-address.ts'
import { ConnectionLog } from './connection-log.ts'
import { serveDiscovery } from './discovery.ts'
import { type NatsServerOptions, shownServers, toConnectionOptions } from './nats-options.ts'
import { NatsWire } from './nats-wire.ts'
import type { BrokerServer } from './server-list.ts'

export interface NatsTransportOptions extends TransportOptions, NatsServerOptions {
  /** Selects the connections; see `CONNECTIONS`. */
  readonly role: 'store' | 'client'
  /** How long to wait for the first connection, in milliseconds. */
  readonly startWaitMsMax?: number
}

const START_WAIT_MS_DEFAULT = 2_000

/**
 * Resolves once connected, or after `startWaitMsMax` in state `connecting`, so that a store can start before its
 * broker. Rejects with TransportError `BAD_ID` or `BAD_OPTIONS`, or with `AUTH_FAILED` or `TLS_FAILED` if the broker
 * rejects the connection within that time. Later rejections are only logged.
 */
export async function openNatsTransport(options: NatsTransportOptions): Promise<Transport> {
  checkTransportOptions(options)
  const { address, clock, servers, role, logger = silentLogger } = options
  const connections = CONNECTIONS[role]
  const wires: NatsWire[] = []
  const wireOf: NatsWire[] = []
  const shown = shownServers(servers)
  const connectionLog = new ConnectionLog(clock, logger, shown)
  for (const channels of connections) {
    const description = channels.length === CHANNELS.length ? 'all' : channels.map(channelName).join('+')
    const connection = await toConnectionOptions(
      options,
      `flotilla ${options.clusterId} ${role} ${address} ${description}`,
    )
    // The other connections follow the main one, because only its broker is known to reach the peers.
    const onConnected = (server: BrokerServer): void => {
      if (wire === wires[0] && wire.servers.length > 1) for (const other of wires.slice(1)) other.moveTo(server)
    }
    const wire: NatsWire = new NatsWire({ connection, servers: shown, clock, logger, connectionLog, onConnected })
    wires.push(wire)
    for (const channel of channels) wireOf[channel] = wire
  }
  const transport = new FrameTransport(options, wireOf, await brokerPort(options, wires))
  if (role === 'store') serveDiscovery(present(wireOf[CONTROL], 'control wire'), options.clusterId, address)
  const failure = await new Promise<Error | undefined>((resolve) => {
    const timer = clock.after(options.startWaitMsMax ?? START_WAIT_MS_DEFAULT, () => resolve(undefined))
    const outcomes = wires.map(async (wire) => {
      const outcome = await wire.connect()
      if (outcome !== undefined) resolve(outcome)
    })
    void Promise.all(outcomes).then(() => {
      timer.cancel()
      resolve(undefined)
    })
  })
  if (failure === undefined) return transport
  await transport.close()
  throw failure
}

async function brokerPort(options: NatsTransportOptions, wires: readonly NatsWire[]): Promise<BrokerPort> {
  const main = present(wires[0], 'main wire')
  const { clusterId, role, address, clock } = options
  const connection = await toConnectionOptions(options, `flotilla ${clusterId} ${role} ${address} probe`)
  // Remembered, because a broker stops announcing a server when its route is cut.
  const probed = new Map<string, BrokerServer>()
  return {
    role,
    list: () => main.servers.map(hostPort),
    current: () => main.broker,
    anonymousBroker: () => main.anonymousBroker,
    activity: () => main.bytesRead,
    probe(broker) {
      const only = present(
        main.servers.find((server) => hostPort(server) === broker),
        'a listed broker',
      )
      const wire = new NatsWire({ connection, servers: broker, clock, logger: silentLogger, only })
      probed.set(broker, only)
      void wire.connect()
      return wire
    },
    moveTo(broker) {
      const server = present(probed.get(broker), 'a probed broker')
      if (broker === main.broker) for (const wire of wires) wire.redial(server)
      else main.moveTo(server)
    },
  }
}

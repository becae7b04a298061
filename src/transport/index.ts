/** Messaging between the processes of a cluster: the port and its adapters. Independent of Raft, shards and HTTP. */
export { type ChannelName, CONNECTIONS } from './channels.ts'
export { expectedIdentity, isClientIncarnation } from './client-binding.ts'
export { type FrameEntry, readFrame } from './frame.ts'
export { type FrameKeys, findUnusableKey } from './frame-authenticator.ts'
export { FrameTransport, type TransportOptions } from './frame-transport.ts'
export { LateTransport } from './late-transport.ts'
export {
  createMemoryHub,
  type MemoryFaults,
  type MemoryFrame,
  type MemoryHub,
  type MemoryHubOptions,
  type MemoryPolicy,
} from './memory/memory-hub.ts'
export { openMemoryTransport } from './memory/memory-wire.ts'
export { type BrokerAddress, parseBrokerAddress } from './nats/broker-address.ts'
export { type DiscoveredCluster, type DiscoveryOptions, discoverCluster, findBrokerFailure } from './nats/discovery.ts'
export { credentialsInUse, type NatsCredentials, type NatsServerOptions } from './nats/nats-options.ts'
export { type NatsTransportOptions, openNatsTransport } from './nats/open-nats-transport.ts'
export type { NatsTls } from './nats/open-socket.ts'
export { type Destination, openPublisher, type Publisher } from './nats/publisher.ts'
export { DeliveryError, type OutgoingMessage } from './nats/reply-inbox.ts'
export type { Admission } from './peer.ts'
export type { BrokerPort } from './selection/broker-port.ts'
export { sessionForGeneration, sessionGeneration } from './session.ts'
export type {
  IncomingRequest,
  Lane,
  PeerAddress,
  RequestFailure,
  Transport,
  TransportHandlers,
  TransportStats,
} from './transport.ts'
export { TransportError, type TransportErrorCode } from './transport-error.ts'
export type { Wire } from './wire.ts'

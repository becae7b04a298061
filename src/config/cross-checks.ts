/** Validates combinations of settings, and warns about valid but risky ones. */

import { weightOf, weightProblem } from '../base/index.ts'
import { findUnusableKey } from '../transport/index.ts'
import { isLoopbackHost, withoutCredentials } from './address.ts'
import { authenticatesClients, brokerAddresses, embeddedCredentials, lacksBrokerCredentials } from './broker-access.ts'
import type { Config } from './schema.ts'
import { tokenContradictions } from './tokens.ts'
import { formatBytes } from './units.ts'

/** A problem with a setting. `message` is printed after its name. */
export interface Finding {
  readonly name: string
  readonly message: string
}

/** Returns the conflicts that prevent startup. */
export function conflicts(config: Config): Finding[] {
  return [
    ...clusterContradictions(config),
    ...transportContradictions(config),
    ...storageContradictions(config),
    ...sizeContradictions(config),
    ...gatewayContradictions(config),
  ]
}

function clusterContradictions({ cluster, raft }: Config): Finding[] {
  const findings: Finding[] = []
  const { stores, replicas } = cluster.bootstrap
  const repeated = stores.find((store, index) => stores.indexOf(store) !== index)
  if (repeated !== undefined) {
    findings.push({
      name: 'cluster.bootstrap.stores',
      message: `must list each store once, but lists ${repeated} twice`,
    })
  }
  if (replicas > stores.length) {
    const message = `is ${replicas}, but must not exceed the number of cluster.bootstrap.stores (${stores.length})`
    findings.push({ name: 'cluster.bootstrap.replicas', message })
  }
  if (raft.heartbeatTicks >= raft.electionTicks) {
    const message = `is ${raft.heartbeatTicks}, but must be less than raft.electionTicks (${raft.electionTicks})`
    findings.push({ name: 'raft.heartbeatTicks', message })
  }
  return findings
}

function transportContradictions({ transport }: Config): Finding[] {
  const findings: Finding[] = []
  const { user, password, token, nkey, creds, embedded, tls, clusterKey, clusterKeyAccepted } = transport
  const given = Object.entries({ user, token, nkey, creds }).flatMap(([name, value]) =>
    value === undefined ? [] : [`transport.${name}`],
  )
  const [first, second] = given
  if (first !== undefined && second !== undefined) {
    findings.push({ name: second, message: `must not be combined with ${first}; use one kind of credentials` })
  }
  if (password !== undefined && user === undefined) {
    findings.push({ name: 'transport.password', message: 'requires transport.user' })
  }
  const unusable = findUnusableKey({ clusterKey, clusterKeyAccepted })
  if (unusable !== undefined) findings.push({ name: `transport.${unusable.name}`, message: unusable.reason })
  const addresses = brokerAddresses(transport)
  if (tls === null && addresses.some((address) => address.isEncrypted)) {
    const message = 'must not be null (TLS disabled) when transport.servers has a tls:// address'
    findings.push({ name: 'transport.tls', message })
  }
  if (embedded !== true) return findings
  if (addresses[0]?.isEncrypted === true) {
    const message = 'must not be true with a tls:// address: the embedded broker has no TLS; use a nats-server'
    findings.push({ name: 'transport.embedded', message })
  }
  if (tls !== undefined && tls !== null) {
    findings.push({
      name: 'transport.tls',
      message: 'must not be set: the embedded broker has no TLS; use a nats-server',
    })
  }
  const foreign = nkey !== undefined ? 'transport.nkey' : creds !== undefined ? 'transport.creds' : undefined
  if (foreign !== undefined) {
    const message = 'is not supported by the embedded broker; use transport.user with a password, or transport.token'
    findings.push({ name: foreign, message })
  }
  return findings
}

function storageContradictions({ storage }: Config): Finding[] {
  if (storage.engine !== 'rocksdb' || storage.compression !== 'snappy') return []
  const message = 'must not be snappy with the engine rocksdb, whose binding cannot compress; leave it unset'
  return [{ name: 'storage.compression', message }]
}

function sizeContradictions({ placement }: Config): Finding[] {
  const { split, merge } = placement
  if (merge.bytes * 2 <= split.bytes) return []
  // Otherwise, merging two small shards could produce one that is split again immediately.
  const message = `is ${formatBytes(merge.bytes)}, but must be at most half of placement.split.bytes (${formatBytes(split.bytes)})`
  return [{ name: 'placement.merge.bytes', message }]
}

function gatewayContradictions({ gateway }: Config): Finding[] {
  const findings = tokenContradictions(gateway.tokens).map((message) => ({ name: 'gateway.tokens', message }))
  const { host, text } = gateway.listen
  if (!isLoopbackHost(host) && !authenticatesClients(gateway) && !gateway.allowAnonymous) {
    const message = `is ${text}, which is reachable from the network and requires authentication; set gateway.tokens (see flotilla token new) or gateway.tls.caFile, use a loopback address, or set gateway.allowAnonymous: true to give every client full access`
    findings.push({ name: 'gateway.listen', message })
  }
  if (gateway.cors.origins.includes('*') && gateway.tokens.length === 0 && !gateway.allowAnonymous) {
    const message =
      'must not contain * while gateway.tokens is empty, because any web page would have full access; add tokens, list specific origins, or set gateway.allowAnonymous: true'
    findings.push({ name: 'gateway.cors.origins', message })
  }
  return findings
}

/** Returns the warnings that apply to any gateway. */
export function gatewayWarnings({ gateway }: Config): Finding[] {
  if (isLoopbackHost(gateway.listen.host) || gateway.tokens.length === 0 || gateway.tls !== null) return []
  const message = 'are sent unencrypted; set gateway.tls, unless the network is encrypted or a proxy terminates TLS'
  return [{ name: 'gateway.tokens', message }]
}

/** Returns all warnings for a store, including those for its gateway. */
export function storeWarnings(config: Config): Finding[] {
  const findings = gatewayWarnings(config)
  const { gateway } = config
  const advertised = gateway.advertise ?? gateway.listen
  if (['0.0.0.0', '::'].includes(advertised.host)) {
    const message = `is ${advertised.text}, which is advertised to other stores and clients; set gateway.advertise to a routable address of this machine`
    findings.push({ name: gateway.advertise === undefined ? 'gateway.listen' : 'gateway.advertise', message })
  }
  const { bootstrap } = config.cluster
  findings.push(...embeddedWarnings(config.transport, bootstrap.stores.length))
  // Not a conflict: another broker may hold the address, and a reload must be able to add the first token.
  if (lacksBrokerCredentials(config)) {
    const message =
      'is not set, although the gateway authenticates its clients, so this store refuses to start an embedded broker; set the same secret on every store'
    findings.push({ name: 'transport.token', message })
  }
  if (bootstrap.replicas % 2 === 0) {
    const message = `is ${bootstrap.replicas}; use an odd number, because one replica fewer tolerates as many failures`
    findings.push({ name: 'cluster.bootstrap.replicas', message })
  }
  const { labels } = config.store
  const problem = weightProblem(labels)
  if (problem !== undefined)
    findings.push({ name: 'store.labels', message: `has a weight that counts as ${weightOf(labels)}: ${problem}` })
  if (!config.cluster.join && !bootstrap.stores.includes(config.store.id)) {
    const message = `is ${config.store.id}, which is not in cluster.bootstrap.stores, so it joins an existing cluster`
    findings.push({ name: 'store.id', message })
  }
  return findings
}

/** Returns the warnings about an embedded broker on a non-loopback address. */
function embeddedWarnings(transport: Config['transport'], initialMembers: number): Finding[] {
  const { embedded, servers } = transport
  if (isLoopbackHost(brokerAddresses(transport)[0]?.host ?? '')) return []
  const first = withoutCredentials(servers[0] ?? '')
  if (embedded === 'auto' && servers.length === 1) {
    const message = `is auto, and ${first} is not loopback: no store hosts a broker there; run a nats-server, or set transport.embedded: true on the one store that has this address`
    return initialMembers > 1 ? [{ name: 'transport.embedded', message }] : []
  }
  if (embedded !== true) return []
  const findings: Finding[] = []
  if (embeddedCredentials(transport) === undefined) {
    const message = `is true at ${first} without transport.user or transport.token, so any client on the network has full access`
    findings.push({ name: 'transport.embedded', message })
  }
  if (initialMembers > 1) {
    const message = `is true, so this process is the broker of ${initialMembers} stores and a single point of failure; set it on one store only, and use a nats-server in production`
    findings.push({ name: 'transport.embedded', message })
  }
  return findings
}

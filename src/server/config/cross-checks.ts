/** Validates combinations of settings, and warns about valid but risky ones. */

import { type BrokerAddress, findUnusableKey, parseBrokerAddress } from '../../transport/index.ts'
import { isLoopbackHost, withoutCredentials } from './address.ts'
import type { Config } from './schema.ts'
import { tokenContradictions } from './tokens.ts'
import { formatBytes } from './units.ts'

/** A problem with a setting. `sentence` is printed after its name. */
export interface Finding {
  readonly name: string
  readonly sentence: string
}

/** Returns the conflicts that prevent startup. */
export function conflicts(config: Config): Finding[] {
  return [
    ...clusterContradictions(config),
    ...transportContradictions(config),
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
      sentence: `must list each store once, but lists ${repeated} twice`,
    })
  }
  if (replicas > stores.length) {
    const sentence = `is ${replicas}, but must not exceed the number of cluster.bootstrap.stores (${stores.length})`
    findings.push({ name: 'cluster.bootstrap.replicas', sentence })
  }
  if (raft.heartbeatTicks >= raft.electionTicks) {
    const sentence = `is ${raft.heartbeatTicks}, but must be less than raft.electionTicks (${raft.electionTicks})`
    findings.push({ name: 'raft.heartbeatTicks', sentence })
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
    findings.push({ name: second, sentence: `must not be combined with ${first}; use one kind of credentials` })
  }
  if (password !== undefined && user === undefined) {
    findings.push({ name: 'transport.password', sentence: 'requires transport.user' })
  }
  const unusable = findUnusableKey({ clusterKey, clusterKeyAccepted })
  if (unusable !== undefined) findings.push({ name: `transport.${unusable.name}`, sentence: unusable.reason })
  const addresses = brokerAddresses(transport)
  if (tls === null && addresses.some((address) => address.isEncrypted)) {
    const sentence = 'must not be null (TLS disabled) when transport.servers has a tls:// address'
    findings.push({ name: 'transport.tls', sentence })
  }
  if (embedded !== true) return findings
  if (addresses[0]?.isEncrypted === true) {
    const sentence = 'must not be true with a tls:// address: the embedded broker has no TLS; use a nats-server'
    findings.push({ name: 'transport.embedded', sentence })
  }
  if (tls !== undefined && tls !== null) {
    findings.push({
      name: 'transport.tls',
      sentence: 'must not be set: the embedded broker has no TLS; use a nats-server',
    })
  }
  const foreign = nkey !== undefined ? 'transport.nkey' : creds !== undefined ? 'transport.creds' : undefined
  if (foreign !== undefined) {
    const sentence = 'is not supported by the embedded broker; use transport.user with a password, or transport.token'
    findings.push({ name: foreign, sentence })
  }
  return findings
}

function brokerAddresses({ servers }: Config['transport']): BrokerAddress[] {
  return servers.map(parseBrokerAddress).filter((address) => typeof address !== 'string')
}

function sizeContradictions({ placement }: Config): Finding[] {
  const { split, merge } = placement
  if (merge.bytes * 2 <= split.bytes) return []
  // Otherwise, merging two small shards could produce one that is split again immediately.
  const sentence = `is ${formatBytes(merge.bytes)}, but must be at most half of placement.split.bytes (${formatBytes(split.bytes)})`
  return [{ name: 'placement.merge.bytes', sentence }]
}

function gatewayContradictions({ gateway }: Config): Finding[] {
  const findings = tokenContradictions(gateway.tokens).map((sentence) => ({ name: 'gateway.tokens', sentence }))
  const { host, text } = gateway.listen
  if (
    !isLoopbackHost(host) &&
    gateway.tokens.length === 0 &&
    gateway.tls?.caFile === undefined &&
    !gateway.allowAnonymous
  ) {
    const sentence = `is ${text}, which is reachable from the network and requires authentication; set gateway.tokens (see flotilla token new) or gateway.tls.caFile, use a loopback address, or set gateway.allowAnonymous: true to give every client full access`
    findings.push({ name: 'gateway.listen', sentence })
  }
  if (gateway.cors.origins.includes('*') && gateway.tokens.length === 0 && !gateway.allowAnonymous) {
    const sentence =
      'must not contain * while gateway.tokens is empty, because any web page would have full access; add tokens, list specific origins, or set gateway.allowAnonymous: true'
    findings.push({ name: 'gateway.cors.origins', sentence })
  }
  return findings
}

/** Returns the warnings that apply to any gateway. */
export function gatewayWarnings({ gateway }: Config): Finding[] {
  if (isLoopbackHost(gateway.listen.host) || gateway.tokens.length === 0 || gateway.tls !== null) return []
  const sentence = 'are sent unencrypted; set gateway.tls, unless the network is encrypted or a proxy terminates TLS'
  return [{ name: 'gateway.tokens', sentence }]
}

/** Returns all warnings for a store, including those for its gateway. */
export function storeWarnings(config: Config): Finding[] {
  const findings = gatewayWarnings(config)
  const { gateway } = config
  if (['0.0.0.0', '::'].includes(gateway.listen.host)) {
    const sentence = `is ${gateway.listen.text}, which is advertised to other stores and clients; use a routable address of this machine`
    findings.push({ name: 'gateway.listen', sentence })
  }
  const { bootstrap } = config.cluster
  findings.push(...embeddedWarnings(config.transport, bootstrap.stores.length))
  if (bootstrap.replicas % 2 === 0) {
    const sentence = `is ${bootstrap.replicas}; use an odd number, because one replica fewer tolerates as many failures`
    findings.push({ name: 'cluster.bootstrap.replicas', sentence })
  }
  if (!bootstrap.stores.includes(config.store.id)) {
    const sentence = `is ${config.store.id}, which is not in cluster.bootstrap.stores, so it joins an existing cluster`
    findings.push({ name: 'store.id', sentence })
  }
  return findings
}

/** Returns the warnings about an embedded broker on a non-loopback address. */
function embeddedWarnings(transport: Config['transport'], founders: number): Finding[] {
  const { embedded, servers, user, token } = transport
  if (isLoopbackHost(brokerAddresses(transport)[0]?.host ?? '')) return []
  const first = withoutCredentials(servers[0] ?? '')
  if (embedded === 'auto' && servers.length === 1) {
    const sentence = `is auto, and ${first} is not loopback: no store hosts a broker there; run a nats-server, or set transport.embedded: true on the one store that has this address`
    return founders > 1 ? [{ name: 'transport.embedded', sentence }] : []
  }
  if (embedded !== true) return []
  const findings: Finding[] = []
  if (user === undefined && token === undefined) {
    const sentence = `is true at ${first} without transport.user or transport.token, so any client on the network has full access`
    findings.push({ name: 'transport.embedded', sentence })
  }
  if (founders > 1) {
    const sentence = `is true, so this process is the broker of ${founders} stores and a single point of failure; set it on one store only, and use a nats-server in production`
    findings.push({ name: 'transport.embedded', sentence })
  }
  return findings
}

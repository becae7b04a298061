/** Maps the configuration to gateway options, and applies reloads. Used by stores and storeless gateways. */

import { createSecureContext } from 'node:tls'
import { bytesToLatin1, type EventSink, errorMessage, utf8Encode } from '../base/index.ts'
import { type Config, digestOf, readTextFile } from '../config/index.ts'
import { renewalProblem } from '../diagnostics/index.ts'
import {
  type AccessToken,
  type Gateway,
  type GatewayOptions,
  type GatewayTls,
  storedTokensIn,
} from '../gateway/index.ts'
import type { Condition } from '../protocol/index.ts'
import { systemClock } from '../system/index.ts'
import type { Transport } from '../transport/index.ts'
import type { DynamicSettings } from './dynamic-settings.ts'

/** Reads the TLS files. Throws an error that names the setting if one is unusable. */
export function gatewaySettings(
  config: Config,
): Pick<GatewayOptions, 'listen' | 'tokens' | 'cors' | 'tls' | 'fastPath' | 'allowAnonymous' | 'clusterName'> {
  const { listen, cors, fastPath, allowAnonymous } = config.gateway
  const tls = loadGatewayTls(config)
  return {
    listen: { host: listen.host, port: listen.port },
    clusterName: config.cluster.id,
    fastPath,
    allowAnonymous,
    tokens: accessTokens(config),
    ...(cors.origins.length === 0 ? {} : { cors }),
    ...(tls === undefined ? {} : { tls }),
  }
}

/** Keeps the gateway's limits and stored tokens current. */
export function followCluster(gateway: Gateway, settings: DynamicSettings): void {
  settings.follow((now) => {
    limitGateway(gateway, now)
    gateway.setClusterSettings(settings.cache, settings.isConfirmed)
  })
}

/** Reports a broker through which clients can bypass the authentication of this gateway, or the stored tokens. */
export function brokerConditions(
  { selector }: Transport,
  gateway: Gateway | undefined,
  settings: DynamicSettings,
): Condition[] {
  const broker = selector?.anonymousBroker
  if (broker === undefined || gateway === undefined) return []
  const authenticates = gateway.tokenPolicy === 'required' || gateway.tls?.ca !== undefined
  if (!authenticates && storedTokensIn(settings.cache).size === 0) return []
  const detail = `the broker ${broker} accepts clients without credentials, which bypass the gateways' authentication`
  return [{ code: 'broker-open', detail }]
}

function limitGateway(gateway: Gateway, { gateway: { limits } }: Config): void {
  gateway.setLimits({
    valueBytesMax: limits.valueBytes,
    inflightMax: limits.inflight,
    inflightMin: limits.inflightMin,
    queueDelayMs: limits.queueDelayMs,
    keepAliveMs: limits.keepAlive,
  })
}

/** Reloads tokens and certificates. On failure, changes nothing and returns the reason. */
export function reloadGateway(
  gateway: Gateway,
  { gateway: started }: Config,
  changed: Config,
  events: EventSink,
): string | undefined {
  // The authentication settings were validated for the new address, but the old one is still listening.
  if (changed.gateway.listen.text !== started.listen.text) {
    return `gateway.listen has changed from ${started.listen.text} to ${changed.gateway.listen.text}, which needs a restart`
  }
  const { tls } = changed.gateway
  if (
    (tls?.caFile === undefined) !== (started.tls?.caFile === undefined) ||
    (tls === null) !== (started.tls === null)
  ) {
    return 'enabling or disabling gateway.tls or its caFile needs a restart'
  }
  try {
    const renewed = loadGatewayTls(changed)
    const problem = renewed && renewalProblem(gateway.tls, renewed, systemClock.wallMs())
    if (problem !== undefined) return problem
    if (renewed !== undefined) gateway.setTls(renewed)
  } catch (error) {
    // Keep using the previous certificates.
    return errorMessage(error)
  }
  gateway.setTokens(accessTokens(changed))
  events.emit({ type: 'config_reloaded', data: { tokens: changed.gateway.tokens.length } })
  return undefined
}

function accessTokens({ gateway }: Config): AccessToken[] {
  return gateway.tokens.map(({ name, hash, role, prefixes, rate }) => ({
    rate,
    name,
    digest: digestOf(hash),
    role,
    prefixes: (prefixes ?? []).map((prefix) => bytesToLatin1(utf8Encode(prefix))),
  }))
}

/**
 * Loads the files of `gateway.tls` at startup and on reload. Their content never appears in errors or logs.
 *
 * Returns undefined if TLS is disabled. Throws an error that names the setting if a file is unusable.
 */
function loadGatewayTls({ gateway }: Config): GatewayTls | undefined {
  if (gateway.tls === null) return undefined
  const { certFile, keyFile, caFile } = gateway.tls
  const tls: GatewayTls = {
    cert: read('gateway.tls.certFile', certFile),
    key: read('gateway.tls.keyFile', keyFile),
    ...(caFile === undefined ? {} : { ca: read('gateway.tls.caFile', caFile) }),
  }
  try {
    createSecureContext({ ...tls })
  } catch (error) {
    // OpenSSL's reason, such as a key mismatch, contains no key material.
    const reason = (error as { readonly reason?: string }).reason ?? (error as NodeJS.ErrnoException).code ?? 'unknown'
    throw new Error(
      `gateway.tls cannot be used: ${reason} (${certFile}, ${keyFile}${caFile === undefined ? '' : `, ${caFile}`})`,
    )
  }
  return tls
}

function read(setting: string, file: string): string {
  const read = readTextFile(file)
  if (read.ok) return read.text
  throw new Error(`${setting} ${file} ${read.why}`)
}

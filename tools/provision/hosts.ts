/** Parses the hosts of a cluster. Only names that pass here reach certificates, configuration files and commands. */
import { isIP, isIPv4, isIPv6 } from 'node:net'
import { UsageError } from '../cli/index.ts'

const NAME_CHARS_MAX = 253
const LABEL = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/i
/** Resolvers read a name that ends in a number as an IPv4 address, such as `10.1` or `0x7f000001`. */
const NUMERIC_END = /(?:^|\.)(?:\d+|0x[0-9a-f]*)$/i
/** Wildcard, broadcast, multicast and IPv4-mapped addresses. */
const NOT_A_HOST = /^(?:0\.|22[4-9]\.|23\d\.|255\.255\.255\.255$|::$|ff..:|::ffff:[^:]+:[^:]+$)/

/** Returns the canonical spelling of a DNS name or an IP address, so that equal hosts compare equal. */
export function parseHost(text: string): string {
  const host = canonical(text.trim())
  if (host === undefined)
    throw new UsageError(`${JSON.stringify(text)} is not a DNS name or an IP address; omit any scheme, port or zone`)
  if (isIP(host) !== 0 && NOT_A_HOST.test(host))
    throw new UsageError(`${JSON.stringify(text)} is a wildcard, multicast or mapped address; use the host's own`)
  return host
}

function canonical(text: string): string | undefined {
  if (isIPv4(text)) return text
  const bare = text.replace(/^\[(.*)\]$/, '$1')
  if (isIPv6(bare)) return bare.includes('%') ? undefined : new URL(`https://[${bare}]`).hostname.slice(1, -1)
  const isName = text.length <= NAME_CHARS_MAX && text.split('.').every((label) => LABEL.test(label))
  return isName && !NUMERIC_END.test(text) ? text.toLowerCase() : undefined
}

export function parseHosts(flag: string, list: string): string[] {
  const hosts = list.split(',').map(parseHost)
  const repeated = hosts.find((host, index) => hosts.indexOf(host) !== index)
  if (repeated !== undefined) throw new UsageError(`${flag} names ${repeated} twice`)
  return hosts
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))
}

export function addressOf(host: string, port: number): string {
  return `${isIPv6(host) ? `[${host}]` : host}:${port}`
}

/** A host with a name listens on all interfaces, because many systems resolve their own name to a loopback address. */
export function listenAddressOf(host: string, port: number): string {
  return addressOf(isIP(host) === 0 ? '0.0.0.0' : host, port)
}

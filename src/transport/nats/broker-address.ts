/**
 * Parses NATS server URLs: `nats://host:port`, optionally with `user:password@` or `token@`. The scheme `tls://`
 * requires encryption.
 */
import { isIPv6 } from 'node:net'

export interface BrokerAddress {
  /** A host name, or an IP address without brackets. The server certificate must match it. */
  readonly host: string
  readonly port: number
  /** The scheme is `tls://`: neither data nor credentials are sent unencrypted. */
  readonly isEncrypted: boolean
  /** Credentials from the URL. A value without a colon is a token. */
  readonly user?: string
  readonly password?: string
  readonly token?: string
}

const PORT_DEFAULT = 4222
const PORT_MAX = 65_535
const SCHEMES = ['nats', 'tls']
const BRACKETED = /^\[([^[\]]+)\](?::([0-9]{1,5}))?$/
const PLAIN = /^([\p{L}\p{N}](?:[\p{L}\p{N}._-]*[\p{L}\p{N}.])?)(?::([0-9]{1,5}))?$/u

/** Returns the address, or an error as the rest of a sentence that starts with the address. */
export function parseBrokerAddress(text: string): BrokerAddress | string {
  const [, scheme, rest = ''] = /^(?:([^:/@\s]+):\/\/)?(.*)$/s.exec(text.trim()) ?? []
  if (scheme !== undefined && !SCHEMES.includes(scheme.toLowerCase())) {
    return `begins with ${scheme.slice(0, 20)}://, which is not understood: write nats://, or tls:// to insist on encryption`
  }
  const at = rest.lastIndexOf('@')
  const endpoint = parseHostPort(rest.slice(at + 1).replace(/\/$/, ''))
  if (endpoint === undefined) return 'is no address such as nats://127.0.0.1:4222'
  const isEncrypted = scheme?.toLowerCase() === 'tls'
  return { ...endpoint, isEncrypted, ...(at < 0 ? {} : parseCredentials(rest.slice(0, at))) }
}

/** Formats `host:port`, with brackets for IPv6. */
export function hostPort({ host, port }: Pick<BrokerAddress, 'host' | 'port'>): string {
  return `${isIPv6(host) ? `[${host}]` : host}:${port}`
}

function parseHostPort(text: string): Pick<BrokerAddress, 'host' | 'port'> | undefined {
  if (isIPv6(text)) return { host: text, port: PORT_DEFAULT }
  const bracketed = BRACKETED.exec(text)
  if (bracketed !== null && !isIPv6(bracketed[1] ?? '')) return undefined
  const [, host, digits] = bracketed ?? PLAIN.exec(text) ?? []
  const port = digits === undefined ? PORT_DEFAULT : Number(digits)
  return host === undefined || port > PORT_MAX ? undefined : { host, port }
}

function parseCredentials(text: string): Pick<BrokerAddress, 'user' | 'password' | 'token'> {
  const [user = '', ...password] = text.split(':')
  if (password.length === 0) return { token: decode(user) }
  return { user: decode(user), password: decode(password.join(':')) }
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    // Text with an invalid percent escape is taken literally.
    return text
  }
}

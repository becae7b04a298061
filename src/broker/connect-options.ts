/**
 * Parses the JSON argument of CONNECT. Unknown fields are ignored, as the protocol requires. A known field of the wrong
 * type rejects the whole line.
 */
export interface ConnectOptions {
  /** Acknowledge each operation with +OK. */
  readonly verbose: boolean
  /** Report malformed publish subjects as errors. */
  readonly pedantic: boolean
  /** Deliver the client's own publications to its own subscriptions. */
  readonly echo: boolean
  /** The client understands HMSG and may send HPUB. */
  readonly headers: boolean
  /** Respond with status 503 to a request that has no subscribers. */
  readonly noResponders: boolean
  /** 0 or 1. */
  readonly protocol: number
  readonly user: string | undefined
  readonly password: string | undefined
  readonly token: string | undefined
  /** The client name, for diagnostics. */
  readonly name: string | undefined
}

/** Applies before CONNECT and to omitted fields. Verbose, for interactive sessions. */
export const DEFAULT_CONNECT_OPTIONS: ConnectOptions = {
  verbose: true,
  pedantic: true,
  echo: true,
  headers: false,
  noResponders: false,
  protocol: 0,
  user: undefined,
  password: undefined,
  token: undefined,
  name: undefined,
}

/** Merges the argument of CONNECT into `current`. Returns undefined if it is malformed. */
export function parseConnectOptions(json: string, current: ConnectOptions): ConnectOptions | undefined {
  const fields = parseObject(json)
  if (fields === undefined) return undefined
  const { verbose, pedantic, echo, headers, no_responders, protocol, user, pass, auth_token, name } = fields
  const flags = [verbose, pedantic, echo, headers, no_responders]
  const texts = [user, pass, auth_token, name]
  if (!flags.every(isFlagOrAbsent) || !texts.every(isTextOrAbsent)) return undefined
  if (isPresent(protocol) && !Number.isInteger(protocol)) return undefined
  return {
    verbose: (verbose ?? current.verbose) as boolean,
    pedantic: (pedantic ?? current.pedantic) as boolean,
    echo: (echo ?? current.echo) as boolean,
    headers: (headers ?? current.headers) as boolean,
    noResponders: (no_responders ?? current.noResponders) as boolean,
    protocol: (protocol ?? current.protocol) as number,
    user: (user ?? current.user) as string | undefined,
    password: (pass ?? current.password) as string | undefined,
    token: (auth_token ?? current.token) as string | undefined,
    name: (name ?? current.name) as string | undefined,
  }
}

function parseObject(json: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(json)
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
    return value as Record<string, unknown>
  } catch {
    // JSON.parse throws only for malformed input.
    return undefined
  }
}

function isPresent(value: unknown): boolean {
  return value !== undefined && value !== null
}

function isFlagOrAbsent(value: unknown): boolean {
  return !isPresent(value) || typeof value === 'boolean'
}

function isTextOrAbsent(value: unknown): boolean {
  return !isPresent(value) || typeof value === 'string'
}

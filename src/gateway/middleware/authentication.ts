/** Authenticates a request, checks its role, and audits administrative actions. */

import { FlotillaError, tokenListOutdated, tokenRevoked } from '../../protocol/index.ts'
import { rejection } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import { TOKEN_LIST_WAIT_MS } from '../limits.ts'
import { dryRunParameter } from '../openapi/admin-definitions.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import type { GatewayOptions } from '../options.ts'
import type { ClusterSettings, RevocationsPort } from '../ports/settings-port.ts'
import type { Services } from '../services.ts'
import { type AccessToken, digestOf, type Grant, type Role, StoredAuthority, storedNameOf, TokenSet } from './access.ts'
import { rejectCrossSite, rejectRebinding } from './cors.ts'
import { auditFields, DenialAudit } from './denial-audit.ts'
import { revokedHashesIn, storedTokensIn, toAccessToken } from './stored-tokens.ts'

/** Requests that wait for the stored tokens are not authenticated yet, so admission control does not bound them. */
const WAITING_MAX = 256
const NEVER_BEHIND: RevocationsPort = { applied: 0, isBehind: false, catchUp: async () => {} }

export class Authentication {
  readonly #services: Services
  /** The tokens of the configuration. Without any, requests are not authenticated, whatever the cluster stores. */
  configured: readonly AccessToken[] = []
  #stored: readonly AccessToken[] = []
  #revokedHashes: ReadonlySet<string> = new Set()
  #isConfirmed = false
  readonly #refresh: NonNullable<GatewayOptions['refreshSettings']>
  readonly #revocations: RevocationsPort
  #waiting = 0
  #tokens = new TokenSet([])
  readonly #origins: readonly string[]
  readonly #allowsAnonymous: boolean
  readonly #rejections: DenialAudit

  constructor(
    services: Services,
    options: Pick<GatewayOptions, 'tokens' | 'cors' | 'allowAnonymous' | 'refreshSettings' | 'revocations'>,
  ) {
    this.#refresh = options.refreshSettings ?? (async () => true)
    this.#revocations = options.revocations ?? NEVER_BEHIND
    this.#services = services
    this.setTokens(options.tokens ?? [])
    this.#origins = options.cors?.origins ?? []
    this.#allowsAnonymous = options.allowAnonymous === true
    this.#rejections = new DenialAudit(services.clock, services.events)
  }

  get usage(): TokenSet['usage'] {
    return this.#tokens.usage
  }

  setTokens(tokens: readonly AccessToken[]): void {
    this.configured = tokens
    this.#tokens = new TokenSet(tokens, tokens.length === 0 ? [] : this.#stored, this.#tokens)
  }

  setClusterSettings(settings: ClusterSettings, isConfirmed: boolean): void {
    this.#isConfirmed = isConfirmed
    this.#stored = [...storedTokensIn(settings)].map(toAccessToken)
    this.#revokedHashes = new Set(revokedHashesIn(settings).values())
    this.setTokens(this.configured)
  }

  readonly check = (exchange: Exchange, route: RouteDefinition): boolean | Promise<boolean> => {
    // Unlike a listener, a mounted gateway cannot know whether it is reachable from the network.
    if (this.configured.length === 0 && exchange.isMounted && !this.#allowsAnonymous) {
      const hint = 'Set gateway.tokens, or set gateway.allowAnonymous if the application authenticates its callers.'
      throw rejection('PERMISSION_DENIED', 'a mounted gateway requires gateway.tokens or gateway.allowAnonymous', hint)
    }
    if (route.access === 'open') return true
    const inherited = exchange.adapter.call?.grant
    if (inherited !== undefined || this.configured.length === 0) return this.#decide(exchange, route, inherited)
    const { authorization } = exchange.requestHeaders
    const grant = this.#tokens.grantOf(authorization)
    const isCertain = grant === undefined ? storedNameOf(authorization) === undefined : this.#isTrusted(grant)
    return isCertain ? this.#decideWhenCurrent(exchange, route, grant) : this.#decideAfterRefresh(exchange, route)
  }

  #decideWhenCurrent(exchange: Exchange, route: RouteDefinition, grant: Grant | undefined): boolean | Promise<boolean> {
    const mayBeRevoked = this.#revocations.isBehind && grant !== undefined && this.#tokens.isStored(grant)
    return mayBeRevoked ? this.#decideAfterCatchUp(exchange, route, grant) : this.#decide(exchange, route, grant)
  }

  /** These requests have a token of the list, and most are valid, so `WAITING_MAX` does not apply. */
  async #decideAfterCatchUp(exchange: Exchange, route: RouteDefinition, grant: Grant): Promise<boolean> {
    await this.#revocations.catchUp(waitMsOf(exchange))
    if (hasEnded(exchange)) return false
    if (this.#revocations.isBehind) throw new FlotillaError(tokenListOutdated())
    return this.#decide(exchange, route, grant)
  }

  #isTrusted(grant: Grant): boolean {
    return this.#isConfirmed || !this.#tokens.isStored(grant)
  }

  /**
   * An unconfirmed list may contain a revoked token, and any list may lack a new one. Clients treat a 401 as final, so
   * it requires a list that was read after the request arrived.
   */
  async #decideAfterRefresh(exchange: Exchange, route: RouteDefinition): Promise<boolean> {
    if (this.#waiting >= WAITING_MAX) throw unconfirmedTokens()
    this.#waiting++
    const isCurrent = await this.#refresh(waitMsOf(exchange))
    this.#waiting--
    if (hasEnded(exchange)) return false
    const grant = this.#tokens.grantOf(exchange.requestHeaders.authorization)
    if (!this.#isConfirmed || (grant === undefined && !isCurrent)) throw unconfirmedTokens()
    return await this.#decideWhenCurrent(exchange, route, grant)
  }

  #decide(exchange: Exchange, route: RouteDefinition, grant: Grant | undefined): true {
    try {
      this.#identify(exchange, route, grant)
    } catch (error) {
      // Audit the rejection without altering it.
      this.#rejections.note(exchange, route, error)
      throw error
    }
    if (isAdministration(route)) this.#audit(exchange, route)
    return true
  }

  #identify(exchange: Exchange, route: RouteDefinition, grant: Grant | undefined): void {
    if (this.configured.length > 0) this.#authorize(exchange, route, grant)
    else if (route.access === 'local' && !isLoopback(exchange.remoteAddress)) {
      throw rejection('PERMISSION_DENIED', 'this route requires a token or a loopback address')
    } else if (!this.#allowsAnonymous) rejectRebinding(exchange, this.#origins)
    if (route.method === 'POST') rejectCrossSite(exchange, this.#origins)
  }

  #authorize(exchange: Exchange, route: RouteDefinition, grant: Grant | undefined): void {
    const ended = grant?.endError(this.#services.clock)
    if (grant === undefined || ended !== undefined) {
      exchange.header('WWW-Authenticate', 'Bearer')
      throw ended === undefined ? this.#unknownToken(exchange) : new FlotillaError(ended)
    }
    if (grant.authority === undefined && this.#tokens.isStored(grant))
      grant.authority = new StoredAuthority(grant, this.#revocations)
    exchange.authorize(grant)
    const role = roleFor(route)
    if (!grant.includes(role)) {
      exchange.header('WWW-Authenticate', 'Bearer error="insufficient_scope"')
      throw rejection('PERMISSION_DENIED', `the token does not have the role ${role}`)
    }
    // Fail closed if a route does not declare that it checks keys.
    if (grant.isScoped && route.tag === 'data' && route.checksKeys !== true) {
      throw rejection('PERMISSION_DENIED', 'this route is not available to tokens that are restricted to key prefixes')
    }
  }

  /** The lookup is by the hash of the whole secret, so neither its result nor its duration reveals a near match. */
  #unknownToken({ requestHeaders }: Exchange): Error {
    const hash = digestOf(requestHeaders.authorization)?.toString('hex')
    if (hash !== undefined && this.#revokedHashes.has(hash)) return new FlotillaError(tokenRevoked())
    return rejection('UNAUTHENTICATED', 'a valid token is required', 'Send Authorization: Bearer <token>.')
  }

  /** Emits an audit event once the response is sent. A dry run is no action, and has its own series in the metrics. */
  #audit(exchange: Exchange, route: RouteDefinition): void {
    exchange.whenResponded = (status) =>
      this.#services.events.emit({
        type: 'admin_action',
        ...(route.auditLevel === undefined ? {} : { level: route.auditLevel }),
        data: auditFields(exchange, route, status),
      })
    // An invalid query throws here, and is audited as a failed action.
    if (route.parameters?.includes(dryRunParameter) && exchange.query.boolean('dry_run')) {
      exchange.whenResponded = undefined
      exchange.route += '?dry_run'
    }
  }
}

/** Leaves the client time to try another gateway. */
function waitMsOf(exchange: Exchange): number {
  return Math.min(TOKEN_LIST_WAIT_MS, exchange.remainingMs / 2)
}

function hasEnded(exchange: Exchange): boolean {
  if (exchange.isAbandoned) exchange.abandon()
  return exchange.phase === 'done'
}

function unconfirmedTokens(): Error {
  const hint = 'Retry, or use another gateway. The tokens in gateway.tokens work without the placement driver.'
  return rejection('NOT_READY', 'this gateway could not confirm the stored tokens with the placement driver', hint)
}

/** The minimum role. The handler may require a higher one. */
function roleFor(route: RouteDefinition): Role {
  if (route.role !== undefined) return route.role
  if (route.tag === 'operating') return 'admin'
  return route.method === 'GET' || route.method === 'HEAD' ? 'read' : 'write'
}

/** Whether the route changes the cluster or exposes internals. Status reads are not audited. */
function isAdministration(route: RouteDefinition): boolean {
  return route.tag === 'operating' && (route.method !== 'GET' || route.access === 'local')
}

function isLoopback(address: string): boolean {
  return address === '::1' || address.startsWith('127.') || address.startsWith('::ffff:127.')
}

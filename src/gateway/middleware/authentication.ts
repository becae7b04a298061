/** Authenticates a request, checks its role, and audits administrative actions. */

import { rejection } from '../failures.ts'
import { callerOf } from '../http/caller.ts'
import type { Exchange } from '../http/exchange.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import type { GatewayOptions } from '../options.ts'
import type { ClusterSettings } from '../ports/settings-port.ts'
import type { Services } from '../services.ts'
import { type AccessToken, type Role, storedNameOf, TokenSet } from './access.ts'
import { rejectCrossSite, rejectRebinding } from './cors.ts'
import { AUDIT_PATH_CHARS_MAX, DenialAudit } from './denial-audit.ts'
import { storedTokensIn, toAccessToken } from './stored-tokens.ts'

export class Authentication {
  readonly #services: Services
  /** The tokens of the configuration. Without any, requests are not authenticated, whatever the cluster stores. */
  configured: readonly AccessToken[] = []
  /** Undefined until the cluster's settings are known. */
  #stored: readonly AccessToken[] | undefined
  #tokens = new TokenSet([])
  readonly #origins: readonly string[]
  readonly #allowsAnonymous: boolean
  readonly #rejections: DenialAudit

  constructor(services: Services, options: Pick<GatewayOptions, 'tokens' | 'cors' | 'allowAnonymous'>) {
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

  setClusterSettings(settings: ClusterSettings): void {
    this.#stored = [...storedTokensIn(settings)].map(toAccessToken)
    this.setTokens(this.configured)
  }

  readonly check = (exchange: Exchange, route: RouteDefinition): boolean => {
    // Unlike a listener, a mounted gateway cannot know whether it is reachable from the network.
    if (this.configured.length === 0 && exchange.isMounted && !this.#allowsAnonymous) {
      const hint = 'Set gateway.tokens, or set gateway.allowAnonymous if the application authenticates its callers.'
      throw rejection('PERMISSION_DENIED', 'a mounted gateway requires gateway.tokens or gateway.allowAnonymous', hint)
    }
    if (route.access === 'open') return true
    try {
      this.#identify(exchange, route)
    } catch (error) {
      // Audit the rejection without altering it.
      this.#rejections.note(exchange, route, error)
      throw error
    }
    if (isAdministration(route)) this.#audit(exchange, route)
    return true
  }

  #identify(exchange: Exchange, route: RouteDefinition): void {
    if (this.configured.length > 0) this.#authorize(exchange, route, this.#tokens)
    else if (route.access === 'local' && !isLoopback(exchange.remoteAddress)) {
      throw rejection('PERMISSION_DENIED', 'this route requires a token or a loopback address')
    } else if (!this.#allowsAnonymous) rejectRebinding(exchange, this.#origins)
    if (route.method === 'POST') rejectCrossSite(exchange, this.#origins)
  }

  #authorize(exchange: Exchange, route: RouteDefinition, tokens: TokenSet): void {
    const grant = exchange.adapter.call?.grant ?? tokens.grantOf(exchange.requestHeaders.authorization)
    // After a restart, a 401 would make clients give up on a valid token.
    if (grant === undefined && this.#stored === undefined && storedNameOf(exchange.requestHeaders.authorization))
      throw rejection('NOT_READY', 'this gateway has not received the stored tokens yet')
    if (grant === undefined || grant.hasEnded(this.#services.clock)) {
      exchange.header('WWW-Authenticate', 'Bearer')
      throw rejection('UNAUTHENTICATED', 'a valid token is required', 'Send Authorization: Bearer <token>.')
    }
    exchange.grant = grant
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

  /** Emits an audit event once the response is sent. */
  #audit(exchange: Exchange, route: RouteDefinition): void {
    const { path } = exchange.target.kind === 'path' ? exchange.target : { path: route.path }
    exchange.whenResponded = (status) =>
      this.#services.events.emit({
        type: 'admin_action',
        ...(route.auditLevel === undefined ? {} : { level: route.auditLevel }),
        data: {
          action: route.operationId,
          path: path.slice(0, AUDIT_PATH_CHARS_MAX),
          status,
          ...callerOf(exchange),
        },
      })
  }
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

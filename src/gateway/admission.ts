/**
 * Decides whether a request may proceed before its handler runs: checks the HTTP headers, the token, the origin and the
 * current load. Throws a FlotillaError when it may not.
 */
import { type AccessToken, type Role, TokenSet } from './access.ts'
import type { Exchange } from './exchange.ts'
import { invalidArgument, refusal } from './failures.ts'
import { HeldRefusals } from './held-refusals.ts'
import type { LoadLimiter } from './load-limiter.ts'
import type { GatewayOptions } from './options.ts'
import { AUDIT_PATH_CHARS_MAX, RefusalAudit } from './refusal-audit.ts'
import type { RouteDefinition } from './route-definition.ts'
import type { Services } from './services.ts'

const EXPOSED_HEADERS =
  'ETag, Request-Id, Flotilla-Shard, Flotilla-Epoch, Flotilla-Leader, Flotilla-Revision, Flotilla-Deleted, Flotilla-Warning, Flotilla-Staleness-Ms, Flotilla-Missing-Stores, Server-Timing, Retry-After, Location, traceparent'
const ALLOWED_HEADERS =
  'Authorization, Content-Type, Accept, If-Match, If-None-Match, Request-Id, Flotilla-Timeout-Ms, Idempotency-Key, Last-Event-ID, traceparent'
const OVERLOAD_CURE = 'Retry shortly, or use another store.'
/** A browser may remember a preflight for ten minutes. */
const PREFLIGHT_SECONDS = 600

export class Admission {
  readonly #services: Services
  readonly #limiter: LoadLimiter
  readonly #held: HeldRefusals
  /** Undefined where no tokens are configured and everything is open. */
  #tokens: TokenSet | undefined
  readonly #origins: readonly string[] | undefined
  readonly #refusals: RefusalAudit

  constructor(services: Services, limiter: LoadLimiter, options: Pick<GatewayOptions, 'tokens' | 'cors'>) {
    this.#services = services
    this.#limiter = limiter
    this.#held = new HeldRefusals(services.clock)
    this.setTokens(options.tokens ?? [])
    this.#origins = options.cors?.origins
    this.#refusals = new RefusalAudit(services.clock, services.events)
  }

  /** Applies to subsequent requests. */
  setTokens(tokens: readonly AccessToken[]): void {
    this.#tokens = tokens.length === 0 ? undefined : new TokenSet(tokens)
  }

  /** Runs before routing. `fault` describes a malformed head. Returns true if it has responded to a preflight. */
  greet(exchange: Exchange, fault: string | undefined): boolean {
    if (fault !== undefined) throw invalidArgument(fault)
    const isPreflight = this.#origins !== undefined && this.#answerOrigin(exchange, this.#origins)
    exchange.takeTimeout()
    return isPreflight
  }

  /** Runs before the handler. Returns false if a rejection has been scheduled. */
  admit(exchange: Exchange, route: RouteDefinition): boolean {
    // Shed load first, to keep rejections cheap.
    if (route.tag === 'data') {
      if (!this.#limiter.enter()) {
        this.#held.hold(exchange, refusal('OVERLOADED', 'too many requests are in progress', OVERLOAD_CURE))
        return false
      }
      exchange.limiter = this.#limiter
    }
    if (route.access === 'open') return true
    try {
      this.#identify(exchange, route)
    } catch (error) {
      // Audit the rejection without altering it.
      this.#refusals.note(exchange, route, error)
      throw error
    }
    if (isAdministration(route)) this.#audit(exchange, route)
    return true
  }

  #identify(exchange: Exchange, route: RouteDefinition): void {
    if (this.#tokens !== undefined) this.#authorize(exchange, route, this.#tokens)
    else if (route.access === 'local' && !isLoopback(exchange.remoteAddress)) {
      throw refusal('PERMISSION_DENIED', 'this route requires a token or a loopback address')
    }
    if (route.method === 'POST') this.#refuseForeignPage(exchange)
  }

  #authorize(exchange: Exchange, route: RouteDefinition, tokens: TokenSet): void {
    const grant = tokens.grantOf(exchange.requestHeaders.authorization)
    if (grant === undefined) {
      exchange.header('WWW-Authenticate', 'Bearer')
      throw refusal('UNAUTHENTICATED', 'a valid token is required', 'Send Authorization: Bearer <token>.')
    }
    exchange.grant = grant
    const role = roleFor(route)
    if (!grant.includes(role)) {
      exchange.header('WWW-Authenticate', 'Bearer error="insufficient_scope"')
      throw refusal('PERMISSION_DENIED', `the token does not have the role ${role}`)
    }
    // Fail closed if a route does not declare that it checks keys.
    if (grant.isScoped && route.tag === 'data' && route.checksKeys !== true) {
      throw refusal('PERMISSION_DENIED', 'this route is not available to tokens that are restricted to key prefixes')
    }
  }

  /** Emits an audit event once the response is sent. */
  #audit(exchange: Exchange, route: RouteDefinition): void {
    const { path } = exchange.target.kind === 'path' ? exchange.target : { path: route.path }
    const token = exchange.grant?.name
    exchange.whenAnswered = (status) =>
      this.#services.events.emit({
        type: 'admin_action',
        ...(route.auditLevel === undefined ? {} : { level: route.auditLevel }),
        data: {
          action: route.operationId,
          path: path.slice(0, AUDIT_PATH_CHARS_MAX),
          status,
          address: exchange.remoteAddress,
          requestId: exchange.requestId,
          ...(token === undefined ? {} : { token }),
        },
      })
  }

  /** CSRF protection: browsers send text POSTs from any origin without a preflight. */
  #refuseForeignPage(exchange: Exchange): void {
    if (exchange.requestHeaders['sec-fetch-site'] !== 'cross-site') return
    const origin = exchange.requestHeaders.origin
    if (origin !== undefined && this.#origins !== undefined && isAllowed(origin, this.#origins)) return
    throw refusal(
      'PERMISSION_DENIED',
      'cross-origin requests from this origin are not allowed',
      'Add the origin to gateway.cors.origins.',
    )
  }

  #answerOrigin(exchange: Exchange, origins: readonly string[]): boolean {
    exchange.header('Vary', 'Origin')
    const origin = exchange.requestHeaders.origin
    if (origin === undefined || !isAllowed(origin, origins)) return false
    exchange.header('Access-Control-Allow-Origin', origin)
    exchange.header('Access-Control-Expose-Headers', EXPOSED_HEADERS)
    if (exchange.method !== 'OPTIONS' || exchange.requestHeaders['access-control-request-method'] === undefined)
      return false
    exchange.header('Access-Control-Allow-Methods', 'GET, HEAD, PUT, POST, PATCH, DELETE')
    exchange.header('Access-Control-Allow-Headers', ALLOWED_HEADERS)
    exchange.header('Access-Control-Max-Age', String(PREFLIGHT_SECONDS))
    exchange.sendEmpty(204)
    return true
  }
}

function isAllowed(origin: string, origins: readonly string[]): boolean {
  return origins.includes('*') || origins.includes(origin)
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

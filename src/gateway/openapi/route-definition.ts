/** The definition of a route: the single source for routing, method checks, admission and OpenAPI. */
import type { z } from 'zod'
import type { Exchange } from '../http/exchange.ts'
import type { Role } from '../middleware/access.ts'

export type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE' | 'PATCH'

export type Handler = (exchange: Exchange) => Promise<void> | void

export interface ParameterDefinition {
  readonly in: 'path' | 'query' | 'header'
  readonly name: string
  readonly description: string
  readonly required?: boolean
  readonly schema?: z.ZodType
}

export interface ContentDefinition {
  readonly type: string
  /** Absent for bytes. */
  readonly schema?: z.ZodType
}

export interface ResponseDefinition {
  readonly status: number
  readonly description: string
  readonly content?: readonly ContentDefinition[]
  readonly headers?: readonly string[]
}

export interface RouteDefinition {
  readonly method: Method
  /** As in OpenAPI: `/admin/shards/{shard}`. */
  readonly path: string
  readonly handler: Handler
  /**
   * `open` routes need no token; `local` ones, where no tokens are configured, only take loopback; all others need a
   * token where tokens are configured.
   */
  readonly access: 'open' | 'token' | 'local'
  readonly tag: 'data' | 'operating'
  /** The required role. Defaults to `admin` for admin routes, and to `read` or `write` by method for data routes. */
  readonly role?: Role
  /** The audit event level, `info` by default. Use `debug` for routes that tools call once per replica. */
  readonly auditLevel?: 'debug'
  /**
   * Declares that a data handler checks every key against the grant. Without it, prefix-restricted tokens are rejected.
   */
  readonly checksKeys?: true
  readonly operationId: string
  readonly summary: string
  readonly parameters?: readonly ParameterDefinition[]
  readonly body?: { readonly description: string; readonly content: readonly ContentDefinition[] }
  readonly responses: readonly ResponseDefinition[]
}

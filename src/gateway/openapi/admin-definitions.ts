/** Building blocks for the definitions of admin and diagnostics routes. */

import { z } from 'zod'
import type { Method, ParameterDefinition, ResponseDefinition, RouteDefinition } from './route-definition.ts'

export const storeParameter: ParameterDefinition = {
  in: 'path',
  name: 'store',
  description: 'A store id',
  required: true,
}

export const shardParameter: ParameterDefinition = {
  in: 'path',
  name: 'shard',
  description: 'A shard id',
  required: true,
  schema: z.int(),
}

export const dryRunParameter: ParameterDefinition = {
  in: 'query',
  name: 'dry_run',
  description: 'Preview the change without applying it',
  schema: z.enum(['true', 'false']),
}

export function json(schema: z.ZodType, description: string, status = 200): ResponseDefinition {
  return { status, description, content: [{ type: 'application/json', schema }] }
}

export function absent(what: string): ResponseDefinition {
  return { status: 404, description: `There is no such ${what}` }
}

type Unfinished = Omit<RouteDefinition, 'access' | 'tag' | 'method'> & { readonly method?: Method }

export function operating(route: Unfinished): RouteDefinition {
  return { method: 'GET', ...route, access: 'token', tag: 'operating' }
}

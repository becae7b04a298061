/**
 * The routes about this process.
 */
import type { z } from 'zod'
import * as schemas from './documents/schemas.ts'
import type { ExchangeSet } from './exchange-set.ts'
import type { LoadLimiter } from './load-limiter.ts'
import type { GatewayOptions } from './options.ts'
import type { ParameterDefinition, ResponseDefinition, RouteDefinition } from './route-definition.ts'
import { type DebugHandlers, debugHandlers, PROFILE_SECONDS_MAX } from './routes/debug.ts'
import {
  debugRaft,
  showHealth,
  showIdentity,
  showLive,
  showMetrics,
  showReady,
  showStats,
  showVersion,
} from './routes/process.ts'

function json(schema: z.ZodType, description: string): ResponseDefinition {
  return { status: 200, description, content: [{ type: 'application/json', schema }] }
}

const notReady: ResponseDefinition = { status: 503, description: 'Not ready; see `reasons`' }

export function processRoutes(options: GatewayOptions, set: ExchangeSet, limiter: LoadLimiter): RouteDefinition[] {
  const common = { method: 'GET', tag: 'operating' } as const
  const debug = debugHandlers(options.debug)
  return [
    {
      ...common,
      path: '/livez',
      handler: showLive,
      access: 'open',
      operationId: 'showLive',
      summary: 'Check liveness',
      responses: [json(schemas.live, 'The process is running')],
    },
    {
      ...common,
      path: '/readyz',
      handler: showReady(options),
      access: 'open',
      operationId: 'showReady',
      summary: 'Check the readiness of the store or standalone gateway',
      responses: [json(schemas.ready, 'Ready'), notReady],
    },
    {
      ...common,
      path: '/health',
      handler: showHealth(options),
      access: 'token',
      role: 'read',
      operationId: 'showHealth',
      summary: 'Check readiness and cluster health',
      responses: [json(schemas.health, 'Ready; `ok`, `health` and `next` are as in /admin/status'), notReady],
    },
    ...identityRoutes(options),
    {
      ...common,
      path: '/metrics',
      handler: showMetrics(options),
      access: 'token',
      role: 'read',
      operationId: 'showMetrics',
      summary: 'Metrics for Prometheus',
      responses: [{ status: 200, description: 'Metrics', content: [{ type: 'text/plain' }] }],
    },
    {
      ...common,
      path: '/stats',
      handler: showStats(options, set, limiter),
      access: 'token',
      role: 'read',
      operationId: 'showStats',
      summary: 'Get human-readable process statistics',
      responses: [json(schemas.anyDocument, 'Figures')],
    },
    ...profileRoutes(debug),
    {
      ...common,
      path: '/debug/bundle',
      handler: debug.bundle,
      access: 'local',
      operationId: 'makeSupportBundle',
      summary: 'Get a support bundle, which excludes secrets, keys and values',
      responses: [{ status: 200, description: 'A .tar.gz', content: [{ type: 'application/gzip' }] }, busy],
    },
    {
      ...common,
      path: '/debug/raft/{shard}',
      handler: debugRaft(options),
      auditLevel: 'debug',
      access: 'local',
      operationId: 'debugRaft',
      summary: 'Get the internal state of a replica',
      parameters: [
        { in: 'path', name: 'shard', description: 'A shard id', required: true },
        {
          in: 'query',
          name: 'store',
          description: 'The store to query; by default this store, or else the leader',
        },
      ],
      responses: [json(schemas.anyDocument, 'The replica'), { status: 404, description: 'There is no such replica' }],
    },
  ]
}

const busy: ResponseDefinition = { status: 429, description: 'Another profile or bundle is in progress' }

function profileRoutes(debug: DebugHandlers): RouteDefinition[] {
  const common = { method: 'GET', tag: 'operating', access: 'local' } as const
  const seconds: ParameterDefinition = {
    in: 'query',
    name: 'seconds',
    description: `The duration in seconds, 1 to ${PROFILE_SECONDS_MAX}`,
  }
  const file = (description: string): ResponseDefinition[] => [
    { status: 200, description, content: [{ type: 'application/json' }] },
    { status: 400, description: '`seconds` is out of bounds' },
    busy,
  ]
  return [
    {
      ...common,
      path: '/debug/profile/cpu',
      handler: debug.cpuProfile,
      operationId: 'profileCpu',
      summary: 'Record a CPU profile',
      parameters: [seconds],
      responses: file('A .cpuprofile, for the developer tools of a browser'),
    },
    {
      ...common,
      path: '/debug/profile/heap',
      handler: debug.heapProfile,
      operationId: 'profileHeap',
      summary: 'Record a heap allocation profile',
      parameters: [seconds],
      responses: file('A .heapprofile, for the developer tools of a browser'),
    },
  ]
}

function identityRoutes(options: GatewayOptions): RouteDefinition[] {
  const common = { method: 'GET', tag: 'operating' } as const
  return [
    {
      ...common,
      path: '/version',
      handler: showVersion(options),
      access: 'open',
      operationId: 'showVersion',
      summary: 'Get the version',
      responses: [json(schemas.version, 'Name and version')],
    },
    {
      ...common,
      path: '/identity',
      handler: showIdentity,
      access: 'token',
      role: 'read',
      auditLevel: 'debug',
      operationId: 'showIdentity',
      summary: 'Identify the cluster, independently of its name and address',
      responses: [json(schemas.identity, 'Two responses come from the same cluster if they share an incarnation')],
    },
  ]
}

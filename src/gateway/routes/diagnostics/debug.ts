/** `/debug/profile/*` and `/debug/bundle`. Only one runs at a time, because each would distort the other. */

import { abortSignalOf } from '../../../base/index.ts'
import { rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import type {
  Handler,
  ParameterDefinition,
  ResponseDefinition,
  RouteDefinition,
} from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { DebugPort } from '../../ports/debug-port.ts'

export const PROFILE_SECONDS_MAX = 60
const CPU_SECONDS_DEFAULT = 10
const HEAP_SECONDS_DEFAULT = 5
/** Time allowed for serialising the result. */
const WRITE_MS_MAX = 30_000

export interface DebugHandlers {
  readonly cpuProfile: Handler
  readonly heapProfile: Handler
  readonly bundle: Handler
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

export function debugRoutes(options: GatewayOptions): RouteDefinition[] {
  const common = { method: 'GET', tag: 'operating' } as const
  const debug = debugHandlers(options.debug)
  return [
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
  ]
}

export function debugHandlers(port: DebugPort | undefined): DebugHandlers {
  let busy: string | undefined
  /** Calls `make` unless another profile or bundle is in progress. */
  const alone = async (
    exchange: Exchange,
    what: string,
    seconds: number,
    make: (port: DebugPort) => Promise<void>,
  ): Promise<void> => {
    if (port === undefined) throw rejection('ROUTE_NOT_FOUND', 'this process does not expose debug information')
    if (busy !== undefined)
      throw rejection('OVERLOADED', `a ${busy} is already in progress`, 'Retry when it has finished.')
    busy = what
    exchange.deadlineMs += seconds * 1000 + WRITE_MS_MAX
    try {
      await make(port)
    } catch (error) {
      // Ignore errors after the client has disconnected.
      if (!exchange.signal.aborted) throw error
      exchange.abandon()
    } finally {
      busy = undefined
    }
  }
  return {
    cpuProfile(exchange) {
      const seconds = secondsOf(exchange, CPU_SECONDS_DEFAULT)
      return alone(exchange, 'profile', seconds, async (debug) => {
        const profile = await debug.cpuProfile(seconds, abortSignalOf(exchange.signal))
        sendFile(exchange, 'application/json', 'cpuprofile', Buffer.from(profile))
      })
    },
    heapProfile(exchange) {
      const seconds = secondsOf(exchange, HEAP_SECONDS_DEFAULT)
      return alone(exchange, 'profile', seconds, async (debug) => {
        const profile = await debug.heapProfile(seconds, abortSignalOf(exchange.signal))
        sendFile(exchange, 'application/json', 'heapprofile', Buffer.from(profile))
      })
    },
    bundle(exchange) {
      return alone(exchange, 'support bundle', 0, async (debug) => {
        sendFile(exchange, 'application/gzip', 'tar.gz', await debug.bundle(abortSignalOf(exchange.signal)))
      })
    },
  }
}

function secondsOf(exchange: Exchange, byDefault: number): number {
  return exchange.query.count('seconds', PROFILE_SECONDS_MAX) ?? byDefault
}

/** Sends a download named after the store and the time. */
function sendFile(exchange: Exchange, contentType: string, ending: string, bytes: Uint8Array): void {
  const { storeId, clock } = exchange.services
  const store = storeId.replace(/[^A-Za-z0-9._-]/g, '_')
  const timestamp = new Date(clock.wallMs()).toISOString().replace(/[:.]/g, '-')
  exchange.header('Content-Disposition', `attachment; filename="flotilla-${store}-${timestamp}.${ending}"`)
  exchange.sendBytes(200, contentType, bytes)
}

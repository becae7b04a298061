/** `/debug/profile/*` and `/debug/bundle`. Only one runs at a time, because each would distort the other. */

import { abortSignalOf } from '../../../base/index.ts'
import { rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { ResponseDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { DebugPort } from '../../ports/debug-port.ts'

export const PROFILE_SECONDS_MAX = 60
const SECONDS_DEFAULT = { cpu: 10, heap: 5 }
/** Time allowed for serialising the result. */
const WRITE_MS_MAX = 30_000

const busy: ResponseDefinition = { status: 429, description: 'Another profile or bundle is in progress' }

const common = { method: 'GET', tag: 'operating', access: 'local' } as const

export function debugRoutes({ debug }: GatewayOptions): RouteDefinition[] {
  const runAlone = exclusiveRunner(debug)
  const profile = (kind: 'cpu' | 'heap', operationId: string, summary: string): RouteDefinition => ({
    ...common,
    path: `/debug/profile/${kind}`,
    handler: (exchange) => {
      const seconds = exchange.query.count('seconds', PROFILE_SECONDS_MAX) ?? SECONDS_DEFAULT[kind]
      return runAlone(exchange, 'profile', seconds, async (port) => {
        const signal = abortSignalOf(exchange.signal)
        const text = await (kind === 'cpu' ? port.cpuProfile(seconds, signal) : port.heapProfile(seconds, signal))
        sendFile(exchange, 'application/json', `${kind}profile`, Buffer.from(text))
      })
    },
    operationId,
    summary,
    parameters: [{ in: 'query', name: 'seconds', description: `The duration in seconds, 1 to ${PROFILE_SECONDS_MAX}` }],
    responses: [
      {
        status: 200,
        description: `A .${kind}profile, for the developer tools of a browser`,
        content: [{ type: 'application/json' }],
      },
      { status: 400, description: '`seconds` is out of bounds' },
      busy,
    ],
  })
  return [
    profile('cpu', 'profileCpu', 'Record a CPU profile'),
    profile('heap', 'profileHeap', 'Record a heap allocation profile'),
    {
      ...common,
      path: '/debug/bundle',
      handler: (exchange) =>
        runAlone(exchange, 'support bundle', 0, async (port) => {
          sendFile(exchange, 'application/gzip', 'tar.gz', await port.bundle(abortSignalOf(exchange.signal)))
        }),
      operationId: 'makeSupportBundle',
      summary: 'Get a support bundle, which excludes secrets, keys and values',
      responses: [{ status: 200, description: 'A .tar.gz', content: [{ type: 'application/gzip' }] }, busy],
    },
  ]
}

/** The returned function calls `make` unless another profile or bundle is in progress. */
function exclusiveRunner(port: DebugPort | undefined) {
  let busy: string | undefined
  return async (exchange: Exchange, what: string, seconds: number, make: (port: DebugPort) => Promise<void>) => {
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
}

/** Sends a download named after the store and the time. */
function sendFile(exchange: Exchange, contentType: string, ending: string, bytes: Uint8Array): void {
  const { storeId, clock } = exchange.services
  const store = storeId.replace(/[^A-Za-z0-9._-]/g, '_')
  const timestamp = new Date(clock.wallMs()).toISOString().replace(/[:.]/g, '-')
  exchange.header('Content-Disposition', `attachment; filename="flotilla-${store}-${timestamp}.${ending}"`)
  exchange.sendBytes(200, contentType, bytes)
}

/** Sends a lock or queue operation to its leader. */
import type { Key } from '../../shard-map/index.ts'
import { LIMITS, latin1ToBytes } from '../base/index.ts'
import {
  type Arguments,
  abandonOf,
  isWaiting,
  lockHeld,
  type OperationName,
  routingKeyOf,
  type WaitingName,
} from '../protocol/coordination/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import { Execution } from './execute.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CoordinateOptions, WriteCallOptions } from './types.ts'

/** See `Router.coordinate`. */
export async function coordinate(
  context: RoutingContext,
  name: OperationName,
  target: Key,
  fields: object,
  options: CoordinateOptions,
): Promise<object> {
  const key = routingKeyOf(name, target)
  const send = (machine: OperationName, command: object, own: WriteCallOptions): Promise<string> =>
    new Execution(
      context,
      { machine, key, command: JSON.stringify(command), namespaceBytes: 0, prefixes: options.prefixes ?? [] },
      own,
    ).run()
  if (!isWaiting(name)) return JSON.parse(await send(name, fields, options))
  const { request, sequence = 0 } = fields as Arguments[WaitingName]
  // Each copy of a poll has its own grant, so this router can undo one that it has not passed on.
  const grant = `${request}/${sequence}/${context.random.below(2 ** 32).toString(36)}`
  const json = await send(name, { ...fields, grant }, options).catch((error: unknown) => {
    if (error instanceof FlotillaError && error.outcome === 'unknown') {
      const limits = { timeoutMs: LIMITS.requestTimeoutMsMax }
      // If this fails too, the caller's next poll or the TTL ends the grant.
      send(abandonOf(name), { request, grant }, limits).catch(() => {})
    }
    throw error
  })
  const result = JSON.parse(json)
  if (result.revision !== undefined) throw lockHeld(latin1ToBytes(key), result.holder, result.revision)
  return result
}

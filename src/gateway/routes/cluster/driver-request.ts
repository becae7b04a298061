/**
 * Sends a route's request to the placement driver, whichever store leads it. Ends at the HTTP request's deadline, or
 * when the client disconnects.
 */
import type { OperateRequest } from '../../../protocol/index.ts'
import type { Exchange } from '../../http/exchange.ts'

/** Returns the placement driver's response, or rejects with its error. */
export function requestFromDriver(exchange: Exchange, request: OperateRequest): Promise<unknown> {
  return exchange.services.router.admin.operate(request, exchange.callOptions({ signal: exchange.signal }))
}

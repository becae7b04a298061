/** Identifies the sender of a request in audit events. */
import type { Exchange } from './exchange.ts'

/** `token` is the token's name, never its value. */
export function callerOf({ remoteAddress, requestId, grant }: Exchange): {
  address: string
  requestId: string
  token?: string
} {
  return { address: remoteAddress, requestId, ...(grant === undefined ? {} : { token: grant.name }) }
}

/** Requests to the bulk routes, which releases before 0.3.0 do not have. */
import type { ClientRequest } from '../../cli/http-client.ts'
import { CliError, type HttpClient, type Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'

/** Retries the request and returns its body. Returns undefined if the gateway or a store is too old for it. */
export function sendBulk(session: Session, client: HttpClient, request: ClientRequest): Promise<Buffer | undefined> {
  return withRetries(session, async (untilMs) => {
    try {
      return (await client.send({ ...request, untilMs })).body
    } catch (error) {
      if (error instanceof CliError && (error.code === 'ROUTE_NOT_FOUND' || error.reason === 'upgrade-required'))
        return undefined
      throw error
    }
  })
}

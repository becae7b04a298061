/**
 * Runs the SDK's data operations over the CLI's HTTP client, so that failures keep their exit codes. Commands that print
 * the gateway's own documents or cursors, which the SDK does not return, use the HTTP client directly.
 */

import type { HttpResponse } from '../../src/client/http/transport/index.ts'
import type { Backend, CallContext } from '../../src/client/index.ts'
import { FlotillaError } from '../../src/protocol/error-api/index.ts'
import { errorOfProblem } from './cli-error.ts'
import type { HttpClient } from './http-client.ts'

const CALL: CallContext = { limits: {}, traceparent: undefined, consistency: 'linearizable', idempotencyKey: undefined }

/** Returns the result of `run`, and the last response body for `--output raw`. `onPage` receives each JSON response. */
export async function callData<Result>(
  client: HttpClient,
  run: (data: Backend, call: CallContext) => Promise<Result>,
  onPage?: (page: Readonly<Record<string, unknown>>) => Promise<void>,
): Promise<{ readonly result: Result; readonly raw: Uint8Array }> {
  let last: HttpResponse | undefined
  const data = client.backend((response) => {
    last = response
    return onPage?.(response.json ?? {})
  })
  const result = await run(data, CALL).catch((error: unknown) => {
    // Requests fail with `CliError`, so this one is the result of an operation, or reports a malformed response.
    if (!(error instanceof FlotillaError)) throw error
    const status = Number(Object(last?.json).results?.[0]?.error?.status)
    throw errorOfProblem({ ...error, detail: error.message }, status, '/kv')
  })
  return { result, raw: last?.body ?? new Uint8Array() }
}

/** Runs the SDK's data operations over the CLI's HTTP client, so that failures keep their exit codes. */

import type { HttpResponse } from '../../src/client/http/transport/index.ts'
import type { CallContext, HttpBackend } from '../../src/client/index.ts'
import { FlotillaError } from '../../src/protocol/error-api/index.ts'
import { errorOfProblem } from './cli-error.ts'
import type { HttpClient } from './http-client.ts'

export interface DataOptions extends Partial<Pick<CallContext, 'consistency' | 'idempotencyKey'>> {
  /** An absolute deadline, which caps the timeout of each request. */
  readonly untilMs?: number | undefined
  /** Receives each JSON response. */
  readonly onPage?: (page: Readonly<Record<string, unknown>>) => Promise<void>
}

/** Returns the result of `run`, and the last response body for `--output raw`. Retries are left to the caller. */
export async function callData<Result>(
  client: HttpClient,
  run: (data: HttpBackend, call: CallContext) => Promise<Result>,
  { consistency = 'linearizable', idempotencyKey, untilMs, onPage }: DataOptions = {},
): Promise<{ readonly result: Result; readonly raw: Uint8Array }> {
  let last: HttpResponse | undefined
  const data = client.backend((response) => {
    last = response
    return onPage?.(response.json ?? {})
  }, untilMs)
  const call = { limits: {}, traceparent: undefined, consistency, idempotencyKey }
  const result = await run(data, call).catch((error: unknown) => {
    // Requests fail with `CliError`, so this one is the result of an operation, or reports a malformed response.
    if (!(error instanceof FlotillaError)) throw error
    const results = last?.json?.results
    const status = Number(Array.isArray(results) && results.find((each) => each?.error)?.error.status)
    throw errorOfProblem({ ...error, detail: error.message }, status, '/kv')
  })
  return { result, raw: last?.body ?? new Uint8Array() }
}

/** Serves queries for the diagnostics that this store has recorded. */

import { type Call, respondWithError } from '../replica/call.ts'
import { diagnosticsUnavailable } from '../replica/errors.ts'
import type { RequestContext } from './request-context.ts'

export function serveDiagnostics(
  store: RequestContext,
  call: Call,
  { what, query }: Extract<Call['request'], { kind: 'recall' }>,
): void {
  const { queryDiagnostics } = store.options
  const result = what === 'write-parts' ? Promise.resolve(partsOf(store, query)) : queryDiagnostics?.(what, query)
  const refuse = (reason: string): void => respondWithError(call, diagnosticsUnavailable(store.id, reason))
  if (result === undefined) {
    refuse('it records no diagnostics')
    return
  }
  result.then(
    (document) =>
      document === undefined ? refuse('the query is invalid') : call.respond({ kind: 'recall', document }),
    // A failed diagnostics query must not stop the store.
    (error: unknown) => refuse(String(error)),
  )
}

/** Returns null if the write was not slow or its record was overwritten, and undefined for an invalid query. */
function partsOf(store: RequestContext, query: unknown): unknown {
  const { shard, raftMs, applyMs } = (query ?? {}) as Readonly<Record<string, unknown>>
  if (typeof shard !== 'number' || typeof raftMs !== 'number' || typeof applyMs !== 'number') return undefined
  return store.loop.slow.find(shard, { raftMs, applyMs }) ?? null
}

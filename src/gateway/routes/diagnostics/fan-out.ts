/** Sends a history query to all stores. Those that do not respond within a short timeout are reported as missing. */

import { errorMessage } from '../../../base/index.ts'
import type { DiagnosticsTopic } from '../../../protocol/index.ts'
import type { MissingStoreDocument } from '../../documents/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { QueryDiagnostics } from '../../ports/history-port.ts'

/** A store that is missing from the result, and the reason. */
export type MissingStore = MissingStoreDocument

export interface Recollections {
  /** Unordered. */
  readonly answers: readonly { readonly store: string; readonly document: object }[]
  readonly missing: readonly MissingStore[]
}

/** Live stores normally respond well within this timeout. */
const TIMEOUT_MS = 1_000

/** `only` restricts the query to one store. `mine` queries the local history, if there is one. */
export async function queryStores(
  exchange: Pick<Exchange, 'services' | 'remainingMs'>,
  mine: QueryDiagnostics | undefined,
  what: DiagnosticsTopic,
  query: unknown,
  only?: string,
): Promise<Recollections> {
  const { storeId, router } = exchange.services
  const answers: { readonly store: string; readonly document: object }[] = []
  const missing: MissingStore[] = []
  const timeoutMs = Math.min(TIMEOUT_MS, exchange.remainingMs)
  const queryStore = async (store: string): Promise<void> => {
    const isMine = store === storeId && mine !== undefined
    try {
      const document = await (isMine
        ? mine(what, query)
        : router.admin.queryDiagnostics(store, what, query, { timeoutMs }))
      if (typeof document === 'object' && document !== null) answers.push({ store, document })
      // A standalone gateway is expected to lack some histories.
      else if (!isMine) missing.push({ store, reason: 'the store has no such history' })
    } catch (error) {
      // After any error, return the results of the other stores.
      missing.push({ store, reason: errorMessage(error) })
    }
  }
  const stores = only === undefined ? await targetStores(exchange, mine) : [only]
  await Promise.all(stores.map(queryStore))
  return { answers, missing: missing.sort((left, right) => (left.store < right.store ? -1 : 1)) }
}

/** All member stores, plus this process if it has its own history. */
export async function targetStores(
  exchange: Pick<Exchange, 'services' | 'remainingMs'>,
  mine: unknown,
): Promise<string[]> {
  const { storeId, router } = exchange.services
  const timeoutMs = Math.min(TIMEOUT_MS, exchange.remainingMs)
  // Without a map only this process is known.
  const map = await router.admin.map({ timeoutMs, allowsCached: true }).catch(() => undefined)
  const members = (map?.stores ?? []).filter(({ state }) => state !== 'gone' && state !== 'registered')
  return [...new Set([...(mine === undefined ? [] : [storeId]), ...members.map(({ id }) => id)])]
}

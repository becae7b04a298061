/**
 * Asks every store what it remembers, so that people see the whole cluster through whichever gateway they reached. A store that does not answer is named, and waited for no longer than a moment.
 */
import type { Recalled } from '../protocol/index.ts'
import type { Exchange } from './exchange.ts'
import type { Recall } from './history-port.ts'

/** A store of which a picture has nothing, and why. */
export interface MissingStore {
  readonly store: string
  readonly reason: string
}

export interface Recollections {
  /** In no order. */
  readonly answers: readonly { readonly store: string; readonly document: object }[]
  readonly missing: readonly MissingStore[]
}

/** Those that live answer within milliseconds; the others are not worth more. */
const PATIENCE_MS = 1_000

/** `only`: of one store. `mine`: absent where this process remembers nothing that others would ask for. */
export async function askEverywhere(
  exchange: Exchange,
  mine: Recall | undefined,
  what: Recalled,
  query: unknown,
  only?: string,
): Promise<Recollections> {
  const { storeId, router } = exchange.services
  const answers: { readonly store: string; readonly document: object }[] = []
  const missing: MissingStore[] = []
  const timeoutMs = Math.min(PATIENCE_MS, exchange.remainingMs)
  const ask = async (store: string): Promise<void> => {
    const isMine = store === storeId && mine !== undefined
    try {
      const document = await (isMine ? mine(what, query) : router.admin.recall(store, what, query, { timeoutMs }))
      if (typeof document === 'object' && document !== null) answers.push({ store, document })
      // A gateway without a store remembers less, which is nothing to warn of.
      else if (!isMine) missing.push({ store, reason: 'the store has no such history' })
    } catch (error) {
      // Whatever it is, the others can be shown.
      missing.push({ store, reason: error instanceof Error ? error.message : String(error) })
    }
  }
  const stores = only === undefined ? await storesToAsk(exchange, mine) : [only]
  await Promise.all(stores.map(ask))
  return { answers, missing: missing.sort((left, right) => (left.store < right.store ? -1 : 1)) }
}

/** Everybody who takes part, and this process where it remembers something itself. */
export async function storesToAsk(exchange: Exchange, mine: unknown): Promise<string[]> {
  const { storeId, router } = exchange.services
  const timeoutMs = Math.min(PATIENCE_MS, exchange.remainingMs)
  // Without a map only this process is known.
  const map = await router.admin.map({ timeoutMs, isHeardEnough: true }).catch(() => undefined)
  const members = (map?.stores ?? []).filter(({ state }) => state !== 'gone' && state !== 'registered')
  return [...new Set([...(mine === undefined ? [] : [storeId]), ...members.map(({ id }) => id)])]
}

/** Reads one store's event history in batches, newest first. Positions are event ids, so clock changes lose nothing. */
import { LIMITS } from '../../../base/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { EventQuery, EventsPort, EventView } from '../../ports/history-port.ts'
import { type MissingStore, queryStores } from './fan-out.ts'

const BATCH_MAX = LIMITS.scanPageItemsMax

interface Batch {
  readonly events?: readonly EventView[]
  /** Absent from stores up to 0.5.0, which ignore `untilMs` and `beforeId`. */
  readonly canPage?: boolean
}

export class HistoryPager {
  readonly store: string
  readonly fetched: EventView[] = []
  /** The id of the last event that was consumed. */
  position: string | undefined
  /** Undefined until the store has responded. */
  canPage: boolean | undefined
  readonly #exchange: Exchange
  readonly #port: EventsPort
  readonly #filter: EventQuery
  #consumed = 0
  #hasMore = true
  #missing: readonly MissingStore[] = []

  constructor(exchange: Exchange, port: EventsPort, filter: EventQuery, store: string, position: string | undefined) {
    this.#exchange = exchange
    this.#port = port
    this.#filter = filter
    this.store = store
    this.position = position
  }

  get head(): EventView | undefined {
    return this.fetched[this.#consumed]
  }

  get needsFetch(): boolean {
    return this.head === undefined && this.#hasMore
  }

  /** Empty unless the pager has reached events that it cannot fetch. */
  get missing(): readonly MissingStore[] {
    return this.head === undefined ? this.#missing : []
  }

  advance(): void {
    this.position = this.fetched[this.#consumed++]?.id
  }

  async fetch(wanted: number = BATCH_MAX): Promise<void> {
    const { store, position } = this
    const filter = { ...this.#filter, ...(position === undefined ? {} : { beforeId: position }) }
    // An older store responds with its newest events, so only a full batch is likely to reach the bounds.
    const limit = position === undefined && filter.untilMs === undefined ? Math.min(wanted, BATCH_MAX) : BATCH_MAX
    const mine = async (): Promise<Batch> => ({ events: await this.#port.query(filter, limit), canPage: true })
    const { answers, missing } = await queryStores(this.#exchange, mine, 'events', { filter, limit }, store)
    const { events = [], canPage = false }: Batch = answers[0]?.document ?? {}
    if (answers.length > 0) this.canPage = canPage
    this.fetched.push(...(canPage ? events : withinBounds(events, filter)))
    const isCutOff = !canPage && events.length === BATCH_MAX
    const reason = `until it is upgraded, it lists only its newest ${BATCH_MAX} matches; the audit log is not affected`
    this.#missing = isCutOff ? [{ store, reason }] : missing
    this.#hasMore = events.length === limit && !isCutOff
  }
}

function withinBounds(events: readonly EventView[], { beforeId, untilMs }: EventQuery): EventView[] {
  const index = events.findIndex(({ id }) => id === beforeId)
  if (beforeId !== undefined && index < 0) return []
  return events.slice(index + 1).filter(({ ts }) => untilMs === undefined || Date.parse(ts) <= untilMs)
}

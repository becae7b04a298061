/** Proposes a broker from one round of measurements. Pure. The selector moves only if a proposal persists. */
export interface BrokerView {
  readonly broker: string
  readonly rttMs: number
  /** The other stores that respond through this broker, sorted. */
  readonly stores: readonly string[]
}

export interface Observation {
  /** The id of this store; undefined for a client, whose moves affect no other process. */
  readonly self: string | undefined
  readonly current: BrokerView
  /** The other brokers that respond. */
  readonly others: readonly BrokerView[]
}

export interface Proposal {
  readonly broker: string
  readonly reason: 'reaches-more-stores' | 'nearer'
  /** For how many consecutive rounds the proposal must hold. */
  readonly rounds: number
}

/** Longer than two consecutive TCP retransmission timeouts. */
const CONFIRM_ROUNDS = 6
/** Long enough for the other side to move first. */
const YIELD_ROUNDS = 13
/** Differences within a data centre are not worth a reconnect. */
const NEARER_MS_MIN = 10

export function isNearer(rttMs: number, thanMs: number): boolean {
  return 2 * rttMs + NEARER_MS_MIN < thanMs
}

/** Prefers more stores, then the lowest store id so that all processes converge, then the shorter round trip. */
export function bestOf(views: readonly BrokerView[]): BrokerView | undefined {
  const byLowestStore = ([one = '']: readonly string[], [other = '']: readonly string[]): number =>
    Number(one > other) - Number(one < other)
  return views.toSorted(
    (a, b) => b.stores.length - a.stores.length || byLowestStore(a.stores, b.stores) || a.rttMs - b.rttMs,
  )[0]
}

export function propose({ self, current, others }: Observation): Proposal | undefined {
  const best = bestOf(others)
  if (best !== undefined && best.stores.length > current.stores.length) {
    // If both sides of a partition moved at once, they could swap brokers forever. The side with the lowest id waits.
    const [lowest = ''] = best.stores.filter((store) => !current.stores.includes(store))
    const rounds = self === undefined || lowest < self ? CONFIRM_ROUNDS : YIELD_ROUNDS
    return { broker: best.broker, reason: 'reaches-more-stores', rounds }
  }
  const nearest = bestOf(others.filter(({ stores }) => current.stores.every((store) => stores.includes(store))))
  if (nearest === undefined || !isNearer(nearest.rttMs, current.rttMs)) return undefined
  return { broker: nearest.broker, reason: 'nearer', rounds: CONFIRM_ROUNDS }
}

/**
 * Keeps a process on a broker that responds, reaches the most stores, and is near.
 *
 * Normally a store only pings its peers every two seconds. When a peer falls silent, the selector starts a survey: it
 * opens a probe connection to every broker and compares them in rounds. Evidence is counted in rounds rather than in
 * time, and is always relative to another broker, so a stalled process or a dead store causes no move.
 *
 * One address can stand for several brokers behind a load balancer. While its connection is silent, the selector
 * therefore also dials its own address again, and reconnects if a new connection responds.
 */
import { alignedDelayMs, type Logger, type Timer } from '../../base/index.ts'
import type { Wire } from '../wire.ts'
import type { BrokerPort, NetworkMonitor, NetworkReport } from './broker-port.ts'
import { ConnectionMonitor, type MonitorOwner } from './connection-monitor.ts'

/** Longer than two consecutive TCP retransmission timeouts. */
const CONFIRM_ROUNDS = 6
/** Long enough for the other side to move first. */
const YIELD_ROUNDS = 13
/** Differences within a data centre are not worth a reconnect. */
const NEARER_MS_MIN = 10

export interface SelectorOptions extends MonitorOwner {
  readonly port: BrokerPort
  readonly main: Wire
  /** Adds frame authentication to a probe. */
  readonly secure: (wire: Wire) => Wire
  readonly session: number
  readonly logger: Logger
}

const ROUND_MS = 200
const IDLE_ROUND_MS = 2_000
/** A response counts for this many ping intervals. */
const FRESH_INTERVALS = 2.5
/** A broker is abandoned after this many rounds without a byte from it. */
const SILENT_ROUNDS = 3
/** A survey ends after this many rounds without a trigger or a proposal. */
const SURVEY_ROUNDS = 15
/** The pause between surveys while a store or the nearest broker is unreachable, and otherwise. */
const RESURVEY_MS = 10_000
const IDLE_RESURVEY_MS = 300_000
/** The delay before returning to a nearer broker. It doubles with each forced move in quick succession. */
const HOLD_MS_MIN = 10_000
const HOLD_MS_MAX = 300_000
const FORGET_MS = 600_000
/** How long a forced move is reported. */
const ABANDONED_MS = 30_000
const PROBES_MAX = 9
/** Every store answers a ping, so the ping interval grows by one round for each this many stores. */
const STORES_PER_ROUND = 16

interface MeasuredBroker {
  readonly broker: string
  readonly rttMs: number
  /** The other stores that respond through this broker, sorted. */
  readonly stores: readonly string[]
}

interface Observation {
  /** The id of this store; undefined for a client, whose moves affect no other process. */
  readonly self: string | undefined
  readonly current: MeasuredBroker
  /** The other brokers that respond. */
  readonly others: readonly MeasuredBroker[]
}

interface Proposal {
  readonly broker: string
  readonly reason: 'reaches-more-stores' | 'nearer'
  /** For how many consecutive rounds the proposal must hold. */
  readonly rounds: number
}

function isNearer(rttMs: number, thanMs: number): boolean {
  return 2 * rttMs + NEARER_MS_MIN < thanMs
}

/** Prefers more stores, then the lowest store id so that all processes converge, then the shorter round trip. */
function bestOf(views: readonly MeasuredBroker[]): MeasuredBroker | undefined {
  const byLowestStore = ([one = '']: readonly string[], [other = '']: readonly string[]): number =>
    Number(one > other) - Number(one < other)
  return views.toSorted(
    (a, b) => b.stores.length - a.stores.length || byLowestStore(a.stores, b.stores) || a.rttMs - b.rttMs,
  )[0]
}

/** Proposes a broker from one round of measurements. Pure. The selector moves only if a proposal persists. */
function propose({ self, current, others }: Observation): Proposal | undefined {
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

export class BrokerSelector implements NetworkMonitor {
  readonly #options: SelectorOptions
  readonly #main: ConnectionMonitor
  /** Empty outside a survey, and if there is no choice of broker. */
  readonly #probes = new Map<string, ConnectionMonitor>()
  /** Further connections to the current address. Empty unless the main connection is silent. */
  readonly #redials: ConnectionMonitor[] = []
  #isSurveying = false
  #timer: Timer | undefined
  #round = 0
  #surveyEndRound = 0
  #surveyedMs = Number.NEGATIVE_INFINITY
  #activity = 0
  #silentRounds = 0
  #proposal: Proposal | undefined
  #proposalRounds = 0
  #nearestMs = Number.POSITIVE_INFINITY
  #forcedMs = Number.NEGATIVE_INFINITY
  #holdMs = HOLD_MS_MIN
  #brokers = 0
  #abandoned: string | undefined
  #switches = 0

  constructor(options: SelectorOptions) {
    this.#options = options
    this.#main = new ConnectionMonitor(options, `${options.session}`, options.main)
    if (options.port.role === 'store') this.#main.answerPings(() => this.#proposal !== undefined)
    this.#timer = options.clock.after(ROUND_MS, () => this.#tick())
  }

  get abandonedBroker(): string | undefined {
    return this.#options.clock.nowMs() - this.#forcedMs < ABANDONED_MS ? this.#abandoned : undefined
  }

  get anonymousBroker(): string | undefined {
    return this.#options.port.anonymousBroker?.()
  }

  suspect(): void {
    if (this.#timer === undefined) return
    const wasSurveying = this.#isSurveying
    this.#survey()
    if (wasSurveying) return
    this.#timer.cancel()
    this.#send()
  }

  rttMs(store: string): number {
    return this.#main.stores.get(store)?.rttMs ?? 0
  }

  report(): NetworkReport {
    const { port } = this.#options
    const sinceMs = this.#freshSinceMs(IDLE_ROUND_MS)
    const rounded = ({ lastMs, rttMs }: ConnectionMonitor['broker']): number | null =>
      lastMs < sinceMs ? null : Math.round(rttMs * 10) / 10
    const peers = [...this.#main.stores].map(([store, each]) => ({
      store,
      reachable: each.lastMs >= sinceMs,
      rttMs: rounded(each),
    }))
    return {
      broker: this.#silentRounds > 0 ? null : (port.current() ?? null),
      brokerRttMs: rounded(this.#main.broker),
      brokers: this.#brokers,
      switches: this.#switches,
      peers: peers.sort((a, b) => (a.store < b.store ? -1 : 1)),
    }
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = undefined
    await this.#endSurvey()
  }

  #tick(): void {
    const { port, clock } = this.#options
    const current = port.current()
    const nowMs = clock.nowMs()
    this.#round++
    this.#brokers = Math.max(this.#brokers, port.list().length)
    this.#silentRounds = current !== undefined && port.activity() === this.#activity ? this.#silentRounds + 1 : 0
    for (const [store, { lastMs }] of this.#main.stores) if (nowMs - lastMs > FORGET_MS) this.#main.stores.delete(store)
    if (this.#silentRounds === 0) void closeAll(this.#redials.splice(0))
    if (!this.#isSurveying) {
      const isDue = port.list().length > 1 && nowMs - this.#surveyedMs >= this.#resurveyMs()
      if (this.#silentRounds > 0 || isDue) this.#survey()
    } else if (this.#round >= this.#surveyEndRound) void this.#endSurvey()
    else if (current !== undefined) this.#evaluate(current)
    this.#send()
  }

  #send(): void {
    const { port, clock } = this.#options
    const isSurveying = this.#isSurveying
    const withPing = (isSurveying || port.role === 'store') && this.#round % this.#pingRounds === 0
    this.#activity = port.activity()
    for (const monitor of [this.#main, ...this.#probes.values()]) monitor.send(withPing)
    for (const monitor of this.#redials) monitor.send(false)
    // Aligned with the store's other timers, but never too soon for a response.
    const alignedMs = alignedDelayMs(clock, IDLE_ROUND_MS)
    const idleMs = alignedMs < IDLE_ROUND_MS / 2 ? alignedMs + IDLE_ROUND_MS / 2 : alignedMs
    this.#timer = clock.after(isSurveying ? ROUND_MS : idleMs, () => this.#tick())
  }

  #resurveyMs(): number {
    const { broker, stores } = this.#main
    const isStoreMissing =
      this.#options.port.role === 'store' && this.#main.reached(this.#freshSinceMs(IDLE_ROUND_MS)).length < stores.size
    return isStoreMissing || isNearer(this.#nearestMs, broker.rttMs) ? RESURVEY_MS : IDLE_RESURVEY_MS
  }

  /** Starts or extends a survey. */
  #survey(): void {
    const brokers = this.#options.port.list().slice(0, PROBES_MAX)
    this.#isSurveying = true
    this.#surveyEndRound = this.#round + SURVEY_ROUNDS * this.#pingRounds
    if (this.#probes.size > 0 || brokers.length < 2) return
    for (const [index, broker] of brokers.entries()) this.#probes.set(broker, this.#probe(broker, `${index}`))
  }

  #probe(broker: string, name: string): ConnectionMonitor {
    const { port, secure, session } = this.#options
    return new ConnectionMonitor(this.#options, `${session}-${this.#round}-${name}`, secure(port.probe(broker)))
  }

  async #endSurvey(): Promise<void> {
    const probes = [...this.#probes.values(), ...this.#redials.splice(0)]
    if (this.#probes.size > 0) this.#surveyedMs = this.#options.clock.nowMs()
    this.#probes.clear()
    this.#isSurveying = false
    this.#proposal = undefined
    await closeAll(probes)
  }

  /** Dials the silent address once more, and returns whether an earlier such connection has responded. */
  #redial(broker: string): boolean {
    if (this.#redials.some((monitor) => Number.isFinite(monitor.broker.lastMs))) return true
    if (this.#redials.length < PROBES_MAX && this.#options.port.list().includes(broker))
      this.#redials.push(this.#probe(broker, 'again'))
    return false
  }

  #evaluate(broker: string): void {
    const { address, port, clock } = this.#options
    const sinceMs = this.#freshSinceMs(ROUND_MS)
    const views = [...this.#probes].flatMap(([name, monitor]): MeasuredBroker[] => {
      const isResponding = clock.nowMs() - monitor.broker.lastMs <= FRESH_INTERVALS * ROUND_MS
      return isResponding
        ? [{ broker: name, rttMs: monitor.broker.rttMs, stores: monitor.reached(sinceMs).sort() }]
        : []
    })
    this.#nearestMs = Math.min(this.#nearestMs, ...views.map(({ rttMs }) => rttMs))
    const others = views.filter((measured) => measured.broker !== broker)
    const fallback = this.#silentRounds >= SILENT_ROUNDS ? bestOf(others) : undefined
    if (fallback !== undefined) {
      this.#move(fallback.broker, 'broker-silent')
      return
    }
    if (others.length === 0 && this.#silentRounds > 0 && this.#redial(broker) && this.#silentRounds >= SILENT_ROUNDS) {
      this.#move(broker, 'broker-silent')
      return
    }
    // The probe counts too, so that a backlog on the main connection is not blamed on its broker.
    const probe = views.find((measured) => measured.broker === broker)
    const stores = [...new Set([...this.#main.reached(sinceMs), ...(probe?.stores ?? [])])].sort()
    const current = { broker, stores, rttMs: probe?.rttMs ?? 0 }
    this.#consider(propose({ self: port.role === 'store' ? address : undefined, current, others }), sinceMs)
  }

  #consider(proposal: Proposal | undefined, sinceMs: number): void {
    const { address, port, clock } = this.#options
    const isOptional = proposal?.reason === 'nearer'
    if (proposal === undefined || (isOptional && clock.nowMs() < this.#forcedMs + this.#holdMs)) {
      this.#proposal = undefined
      return
    }
    // Two stores could each reach the other's present broker but not its next one, so they move one at a time.
    const mustYield =
      isOptional &&
      port.role === 'store' &&
      this.#main.reached(sinceMs).some((store) => store < address && this.#main.stores.get(store)?.isMoving)
    this.#proposalRounds = proposal.reason === this.#proposal?.reason && !mustYield ? this.#proposalRounds + 1 : 1
    this.#proposal = proposal
    this.#survey()
    if (this.#proposalRounds >= proposal.rounds * this.#pingRounds) this.#move(proposal.broker, proposal.reason)
  }

  #move(to: string, reason: Proposal['reason'] | 'broker-silent'): void {
    const { port, logger, clock } = this.#options
    logger.log(reason === 'nearer' ? 'info' : 'warn', 'switching to another broker', {
      from: port.current(),
      to,
      reason,
    })
    if (reason !== 'nearer') {
      this.#holdMs =
        clock.nowMs() - this.#forcedMs < 2 * HOLD_MS_MAX ? Math.min(HOLD_MS_MAX, 2 * this.#holdMs) : HOLD_MS_MIN
      this.#forcedMs = clock.nowMs()
      this.#abandoned = port.current()
    }
    this.#switches++
    void closeAll(this.#redials.splice(0))
    this.#silentRounds = 0
    this.#proposal = undefined
    this.#survey()
    port.moveTo(to)
  }

  get #pingRounds(): number {
    return 1 + Math.floor(this.#main.stores.size / STORES_PER_ROUND)
  }

  #freshSinceMs(roundMs: number): number {
    return this.#options.clock.nowMs() - FRESH_INTERVALS * roundMs * this.#pingRounds
  }
}

async function closeAll(monitors: readonly ConnectionMonitor[]): Promise<void> {
  await Promise.all(monitors.map(({ wire }) => wire.close()))
}

/** The coordinator of unsafe recovery. The feature's `index.ts` gives the phases and the safety argument. */
import { PLACEMENT_SHARD, type Shard, type StoreId } from '../../../../shard-map/index.ts'
import { errorValue, type FencedStore, FlotillaError, type RecoveryStep } from '../../../protocol/index.ts'
import { type Authority, type RoutingContext, requireAuthority } from '../../../router/index.ts'
import { bootstrapEmpty, bootstrapPlacement, bootstrapStore } from './bootstrap.ts'
import { unfreezeShards } from './frozen-shards.ts'
import { collectInventories, query } from './inventory.ts'
import { type ForceConfigurationStep, type Inventories, planRecovery, type ShardPlan, votersFor } from './plan.ts'
import type { RecoveryReport, RecoveryRequest, RecoverySurvey } from './recovery-survey.ts'

const STEP_MS = 3_000
/** The number of shards recovered concurrently. Each needs a few disk writes. */
const CONCURRENCY = 16
/** The limit on shards listed individually in a report. */
const REPORTED_MAX = 1_000
const PAUSE_MS = 100
/** The time allowed for discovering stores that have just started. */
const DISCOVERY_MS = 2_000
/** The number of arbitrary stores contacted by a router that knows none for certain. */
const SEED_STORES = 8

export class Recovery {
  readonly #context: RoutingContext
  readonly #allocate: (count: number) => Promise<number | undefined>

  /** `allocate` returns the first of `count` new ids, or undefined while there is no placement driver. */
  constructor(context: RoutingContext, allocate: (count: number) => Promise<number | undefined>) {
    this.#context = context
    this.#allocate = allocate
  }

  /** `outcome` is `unknown` once a recovery has changed anything. */
  async inspect(lost: readonly StoreId[], outcome: 'none' | 'unknown' = 'none'): Promise<RecoverySurvey> {
    const { channel, cache, clock } = this.#context
    const untilMs = clock.nowMs() + DISCOVERY_MS
    const waitForStore = async (store: StoreId): Promise<boolean> => {
      if (lost.includes(store) || clock.nowMs() >= untilMs) return false
      await this.#pause(outcome)
      return true
    }
    // A local store knows all members. Without one, try several, because some may be lost.
    const likely = [...cache.allStores, ...Array.from({ length: SEED_STORES }, () => channel.anyStore)]
    const inventory = await collectInventories(
      channel,
      channel.localId === undefined ? likely : [channel.localId],
      waitForStore,
    )
    const awaited = [...inventory.unreachable.keys()].filter((store) => !lost.includes(store)).sort()
    return { inventory, shards: planRecovery(inventory), awaited }
  }

  /**
   * Runs until all recoverable shards serve, or until the timeout, after which it must be called again. Rejects if the
   * preconditions are not met.
   */
  async recover(request: RecoveryRequest, timeoutMs: number, authority?: Authority): Promise<RecoverySurvey> {
    const { clock } = this.#context
    const untilMs = clock.nowMs() + timeoutMs
    let survey = await this.inspect(request.lost)
    // The inventories have brought any revocation that a surviving store knows of.
    requireAuthority({ authority })
    checkPreconditions(survey, request.lost)
    if (survey.shards.some(({ state }) => state !== 'served')) await this.#fence(survey, request.lost)
    while (clock.nowMs() < untilMs && (await this.#nextPhase(survey, request))) {
      await this.#pause('unknown')
      survey = await this.inspect(request.lost, 'unknown')
      checkPreconditions(survey, request.lost)
    }
    // Unless a recovery has happened, the placement driver still has the merge operator and completes it itself.
    if ([...survey.inventory.inventories.values()].some(({ reports }) => reports.length > 0))
      await unfreezeShards(this.#context.channel, survey)
    return survey
  }

  /** `outcome` is reported if the router closes meanwhile. */
  async #pause(outcome: 'none' | 'unknown'): Promise<void> {
    const { backoffs, channel } = this.#context
    if (!(await backoffs.pause(PAUSE_MS))) throw new FlotillaError({ ...channel.closedError, outcome })
  }

  async #fence({ inventory }: RecoverySurvey, lost: readonly StoreId[]): Promise<void> {
    const stores = [...inventory.unreachable]
      .filter(([store]) => lost.includes(store))
      .map(([store, incarnation]): FencedStore => ({ store, incarnation }))
    const step = { kind: 'fence', stores, atMs: Math.floor(this.#context.clock.wallMs()) } as const
    const responses = await Promise.all([...inventory.inventories.keys()].map((store) => this.#send(store, step)))
    const failure = responses.find((response) => response !== undefined)
    if (failure !== undefined) throw new FlotillaError(errorValue('NOT_READY', failure, { hint: 'retry shortly' }))
  }

  /** Force-commits and applies the logs of the chosen replicas. Returns true when all are done. */
  async #forceCommit({ shards }: RecoverySurvey): Promise<boolean> {
    const unapplied = shards.filter(({ state, isFullyApplied }) => isUnserved(state) && !isFullyApplied)
    // In key order, so that a left shard commits its merge before the right shard's log is force-committed.
    const byStore = new Map<StoreId, ShardPlan[]>()
    for (const plan of unapplied) {
      const { store } = plan.best ?? { store: '' }
      byStore.set(store, [...(byStore.get(store) ?? []), plan])
    }
    await Promise.all(
      [...byStore].map(async ([store, plans]) => {
        for (const { shard, best } of plans)
          await this.#send(store, { kind: 'force-commit', shard: shard.id, replica: best?.replica ?? 0 })
      }),
    )
    return unapplied.length === 0
  }

  /** Performs the next phase. Returns false if nothing remains. */
  async #nextPhase(survey: RecoverySurvey, { lost, beginEmpty }: RecoveryRequest): Promise<boolean> {
    const { shards, inventory } = survey
    const gone = shards.filter(({ state }) => state === 'gone').map(({ shard }) => shard)
    const placement = gone.find(({ id }) => id === PLACEMENT_SHARD)
    if (!allHaveQuorum(survey)) {
      if (await this.#forceCommit(survey)) await this.#forceConfigurations(survey, lost)
    } else if (placement !== undefined) {
      // The placement shard's state can be rebuilt from the survivors.
      await this.#send(bootstrapStore(inventory.inventories), bootstrapPlacement(shards, inventory, placement))
    } else if (beginEmpty && gone.length > 0) await this.#beginEmpty(gone, inventory.inventories)
    else return false
    return true
  }

  /** Recreates shards that have no surviving replica. */
  async #beginEmpty(gone: readonly Shard[], inventories: Inventories['inventories']): Promise<void> {
    for (const shard of gone) {
      const first = await this.#allocate(2)
      if (first === undefined) return
      await this.#send(
        bootstrapStore(inventories),
        bootstrapEmpty(shard, inventories, first, first + 1, this.#context.clock.wallMs()),
      )
    }
  }

  async #forceConfigurations({ shards, inventory }: RecoverySurvey, lost: readonly StoreId[]): Promise<void> {
    const waiting = shards.filter(({ forceStep }) => forceStep !== undefined)
    const recovered: ShardPlan[] = []
    const work = async (): Promise<void> => {
      for (let plan = waiting.shift(); plan !== undefined; plan = waiting.shift())
        if (await this.#forceConfiguration(plan, plan.forceStep as ForceConfigurationStep)) recovered.push(plan)
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, work))
    if (recovered.length === 0) return
    const report = JSON.stringify(this.#reportOf(recovered, lost))
    await Promise.all([...inventory.inventories.keys()].map((store) => this.#send(store, { kind: 'report', report })))
  }

  async #forceConfiguration(plan: ShardPlan, forceStep: ForceConfigurationStep): Promise<boolean> {
    const { replica: to, term, lastIndex, lastTerm, shard } = forceStep
    const request = { kind: 'vote', shard: shard.id, to, term, lastIndex, lastTerm } as const
    const votes = await Promise.all(
      votersFor(plan).map(({ store, replica }) => this.#send(store, { ...request, replica })),
    )
    if (votes.some((rejection) => rejection !== undefined)) return false
    return (await this.#send(plan.best?.store ?? '', forceStep)) === undefined
  }

  #reportOf(recovered: readonly ShardPlan[], lost: readonly StoreId[]): RecoveryReport {
    return {
      at: new Date(this.#context.clock.wallMs()).toISOString(),
      lost,
      shards: recovered.slice(0, REPORTED_MAX).flatMap(({ shard, best }) =>
        best === undefined
          ? []
          : [
              {
                shard: shard.id,
                store: best.store,
                lastIndex: best.lastIndex,
                uncertain: best.lastIndex - best.commitIndex,
                silentSeconds: Math.round(best.leaderlessMs / 1000),
              },
            ],
      ),
    }
  }

  /** Sends a step. Returns the reason for a failure, or undefined on success. */
  async #send(store: StoreId, step: RecoveryStep): Promise<string | undefined> {
    const reply = await query(this.#context.channel, store, { kind: 'recover', step }, STEP_MS)
    if (reply?.kind === 'done') return undefined
    return reply?.kind === 'error' ? reply.error.message : `store ${store} did not respond`
  }
}

/** Whether every shard with a surviving replica has a quorum. */
function allHaveQuorum({ shards }: RecoverySurvey): boolean {
  return !shards.some(({ state }) => isUnserved(state))
}

function isUnserved(state: ShardPlan['state']): boolean {
  return state === 'lost'
}

function checkPreconditions({ inventory, awaited, shards }: RecoverySurvey, lost: readonly StoreId[]): void {
  const alive = lost.filter((store) => inventory.inventories.has(store))
  if (alive.length > 0) {
    const message = `${names(alive)} ${alive.length === 1 ? 'is' : 'are'} reachable and therefore not lost`
    const hint = `if flotilla recover plan advises it, stop ${names(alive)} and retry`
    throw new FlotillaError(errorValue('INVALID_ARGUMENT', message, { hint }))
  }
  // Accept stores that an earlier recovery removed, so that the command is idempotent.
  const isKnown = (store: StoreId): boolean =>
    inventory.unreachable.has(store) ||
    inventory.fencedStores.has(store) ||
    inventory.map?.stores.some(({ id }) => id === store) === true
  const unknown = lost.filter((store) => !isKnown(store))
  if (unknown.length > 0) {
    const message = `no store knows ${names(unknown)}`
    throw new FlotillaError(errorValue('STORE_NOT_FOUND', message, { hint: 'flotilla recover plan' }))
  }
  if (awaited.length > 0) {
    const message = `${names(awaited)} did not respond and may return with newer data`
    const hint = `start ${awaited.length === 1 ? 'it' : 'them'}, or declare all permanently lost stores: --lost ${[...lost, ...awaited].join(',')}`
    throw new FlotillaError(errorValue('OPERATOR_CONFLICT', message, { hint }))
  }
  if (shards.every(({ state }) => state === 'gone')) {
    const hint = 'if stores have just started, wait briefly, then run flotilla recover plan'
    throw new FlotillaError(errorValue('NOT_READY', 'no reachable store has a replica of any shard', { hint }))
  }
}

function names(stores: readonly StoreId[]): string {
  return `${stores.length === 1 ? 'store' : 'stores'} ${stores.join(', ')}`
}

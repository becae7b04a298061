import { PLACEMENT_SHARD, type Shard, type StoreId } from '../../../shard-map/index.ts'
import { errorValue, FlotillaError, type GivenUpStore, type RecoveryStep } from '../../protocol/index.ts'
import type { RoutingContext } from '../routing-context.ts'
import { foundEmpty, founderOf, foundPlacement } from './founding.ts'
import { outlookOf, type Picture, type Renewal, type ShardOutlook, votersFor } from './outlook.ts'
import type { RecoveryReport, RecoveryRequest, RecoveryView } from './recovery-view.ts'
import { releaseStopped } from './stopped-shards.ts'
import { ask, surveyAll } from './survey-all.ts'

/**
 * Brings back shards whose majority is lost for good: for each, one of the replicas that are left becomes its only voter, and the others its learners, which the placement driver makes voters
 * when they have caught up. Everything is asked again from the beginning each time, so that it does not matter who began, where he was interrupted, or whether somebody else does the same.
 *
 * Why there is never a second beginning of one shard:
 * 1. Every store that anybody knows of answers, or was named as lost. First, all that live give the lost ones up, durably: from then on no majority of the old members can come about with any of them,
 *    and a lost store that comes back hears from them that it has to end.
 * 2. What the replicas that are left have does not change any more: there is nobody who could lead them.
 * 3. All of them vote for the one that is chosen, in a term above all that were seen, by Raft's own rule: once in each term, and never for a log that has less than theirs. So of two choices that
 *    were made at once one lacks a vote; and a replica that has voted for another in a later term refuses to begin.
 * 4. The chosen one begins with a higher term, index and epoch than any that the others have, so that they follow it like any leader, by a snapshot, and keep what they had until that is there.
 * What is lost is what no living replica has.
 */
const STEP_MS = 3_000
/** Shards that begin anew at once; each writes to a disk or two. */
const AT_ONCE = 16
/** What a report names one by one. */
const REPORTED_MAX = 1_000
const PAUSE_MS = 100
/** Stores that have just started are found again in this time. */
const RETURN_MS = 2_000
/** By a process that knows no store for sure. */
const FIRST_ASKED = 8

export class Recovery {
  readonly #context: RoutingContext
  readonly #allocate: (count: number) => Promise<number | undefined>

  /** `allocate` answers the first of so many fresh ids; undefined while there is no placement driver. */
  constructor(context: RoutingContext, allocate: (count: number) => Promise<number | undefined>) {
    this.#context = context
    this.#allocate = allocate
  }

  async look(lost: readonly StoreId[]): Promise<RecoveryView> {
    const { channel, view, clock } = this.#context
    const untilMs = clock.nowMs() + RETURN_MS
    const awaits = async (store: StoreId): Promise<boolean> => {
      if (lost.includes(store) || clock.nowMs() >= untilMs) return false
      await this.#pause()
      return true
    }
    // The store in this process knows of all; others may be among the lost.
    const likely = [...view.allStores, ...Array.from({ length: FIRST_ASKED }, () => channel.anyStore)]
    const survey = await surveyAll(channel, channel.localId === undefined ? likely : [channel.localId], awaits)
    const awaited = [...survey.silent.keys()].filter((store) => !lost.includes(store)).sort()
    return { survey, shards: outlookOf(survey), awaited }
  }

  /** Goes on until every shard of which something is left serves, or the time is over: then it is to be called again. Rejects when nothing may be done. */
  async recover(request: RecoveryRequest, timeoutMs: number): Promise<RecoveryView> {
    const { clock } = this.#context
    const untilMs = clock.nowMs() + timeoutMs
    let view = await this.look(request.lost)
    refuse(view, request.lost)
    if (view.shards.some(({ state }) => state !== 'served')) await this.#giveUp(view, request.lost)
    while (clock.nowMs() < untilMs && (await this.#goOn(view, request))) {
      await this.#pause()
      view = await this.look(request.lost)
      refuse(view, request.lost)
    }
    // Where nothing was ever recovered, the store that stopped a shard still knows.
    if ([...view.survey.surveys.values()].some(({ reports }) => reports.length > 0))
      await releaseStopped(this.#context.channel, view)
    return view
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      this.#context.clock.after(PAUSE_MS, resolve)
    })
  }

  async #giveUp({ survey }: RecoveryView, lost: readonly StoreId[]): Promise<void> {
    const stores = [...survey.silent]
      .filter(([store]) => lost.includes(store))
      .map(([store, incarnation]): GivenUpStore => ({ store, incarnation }))
    const step = { kind: 'give-up', stores, atMs: Math.floor(this.#context.clock.wallMs()) } as const
    const answers = await Promise.all([...survey.surveys.keys()].map((store) => this.#do(store, step)))
    const failure = answers.find((answer) => answer !== undefined)
    if (failure !== undefined)
      throw new FlotillaError(errorValue('NOT_READY', failure, { hint: 'ask again after a moment' }))
  }

  /** Has the best replicas apply what is at the end of their logs. True when all have done so. */
  async #settle({ shards }: RecoveryView): Promise<boolean> {
    const unsettled = shards.filter(({ state, isSettled }) => isUnserved(state) && !isSettled)
    // By key: a shard that takes in its right neighbour does so before that one's log is judged.
    const byStore = new Map<StoreId, ShardOutlook[]>()
    for (const outlook of unsettled) {
      const { store } = outlook.best ?? { store: '' }
      byStore.set(store, [...(byStore.get(store) ?? []), outlook])
    }
    await Promise.all(
      [...byStore].map(async ([store, outlooks]) => {
        for (const { shard, best } of outlooks)
          await this.#do(store, { kind: 'settle', shard: shard.id, replica: best?.replica ?? 0 })
      }),
    )
    return unsettled.length === 0
  }

  /** One step further. False when nothing is left to do. */
  async #goOn(view: RecoveryView, { lost, beginEmpty }: RecoveryRequest): Promise<boolean> {
    const { shards, survey } = view
    const gone = shards.filter(({ state }) => state === 'gone').map(({ shard }) => shard)
    const placement = gone.find(({ id }) => id === PLACEMENT_SHARD)
    if (!isWhole(view)) {
      if (await this.#settle(view)) await this.#renewAll(view, lost)
    } else if (placement !== undefined) {
      // What it knew, the others know.
      await this.#do(founderOf(survey.surveys), foundPlacement(shards, survey, placement))
    } else if (beginEmpty && gone.length > 0) await this.#beginEmpty(gone, survey.surveys)
    else return false
    return true
  }

  /** Shards of which nothing is left. */
  async #beginEmpty(gone: readonly Shard[], surveys: Picture['surveys']): Promise<void> {
    for (const shard of gone) {
      const first = await this.#allocate(2)
      if (first === undefined) return
      await this.#do(founderOf(surveys), foundEmpty(shard, surveys, first, first + 1, this.#context.clock.wallMs()))
    }
  }

  async #renewAll({ shards, survey }: RecoveryView, lost: readonly StoreId[]): Promise<void> {
    const waiting = shards.filter(({ renewal }) => renewal !== undefined)
    const renewed: ShardOutlook[] = []
    const work = async (): Promise<void> => {
      for (let outlook = waiting.shift(); outlook !== undefined; outlook = waiting.shift())
        if (await this.#renew(outlook, outlook.renewal as Renewal)) renewed.push(outlook)
    }
    await Promise.all(Array.from({ length: AT_ONCE }, work))
    if (renewed.length === 0) return
    const report = JSON.stringify(this.#reportOf(renewed, lost))
    await Promise.all([...survey.surveys.keys()].map((store) => this.#do(store, { kind: 'note', report })))
  }

  async #renew(outlook: ShardOutlook, renewal: Renewal): Promise<boolean> {
    const { replica: to, term, lastIndex, lastTerm, shard } = renewal
    const asked = { kind: 'yield', shard: shard.id, to, term, lastIndex, lastTerm } as const
    const votes = await Promise.all(
      votersFor(outlook).map(({ store, replica }) => this.#do(store, { ...asked, replica })),
    )
    if (votes.some((refusal) => refusal !== undefined)) return false
    return (await this.#do(outlook.best?.store ?? '', renewal)) === undefined
  }

  #reportOf(renewed: readonly ShardOutlook[], lost: readonly StoreId[]): RecoveryReport {
    return {
      at: new Date(this.#context.clock.wallMs()).toISOString(),
      lost,
      shards: renewed.slice(0, REPORTED_MAX).flatMap(({ shard, best }) =>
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

  /** Why the step was not done; undefined when it was. */
  async #do(store: StoreId, step: RecoveryStep): Promise<string | undefined> {
    const reply = await ask(this.#context.channel, store, { kind: 'recover', step }, STEP_MS)
    if (reply?.kind === 'done') return undefined
    return reply?.kind === 'error' ? reply.error.message : `store ${store} does not answer`
  }
}

/** Whether every shard of which something is left serves. */
function isWhole({ shards }: RecoveryView): boolean {
  return !shards.some(({ state }) => isUnserved(state))
}

function isUnserved(state: ShardOutlook['state']): boolean {
  return state === 'lost'
}

function refuse({ survey, awaited, shards }: RecoveryView, lost: readonly StoreId[]): void {
  const alive = lost.filter((store) => survey.surveys.has(store))
  if (alive.length > 0) {
    const message = `${names(alive)} ${alive.length === 1 ? 'answers' : 'answer'}, and so ${alive.length === 1 ? 'is' : 'are'} not lost`
    throw new FlotillaError(errorValue('INVALID_ARGUMENT', message, { hint: 'flotilla recover plan says who answers' }))
  }
  // After a recovery they are gone from the cluster, and an operator who names them again has what he wants.
  const isKnown = (store: StoreId): boolean =>
    survey.silent.has(store) || survey.givenUp.has(store) || survey.map?.stores.some(({ id }) => id === store) === true
  const unknown = lost.filter((store) => !isKnown(store))
  if (unknown.length > 0) {
    const message = `no store knows ${names(unknown)}`
    throw new FlotillaError(errorValue('STORE_NOT_FOUND', message, { hint: 'flotilla recover plan' }))
  }
  if (awaited.length > 0) {
    const message = `${names(awaited)} ${awaited.length === 1 ? 'does' : 'do'} not answer, and may come back with more than the others have`
    const hint = `start ${awaited.length === 1 ? 'it' : 'them'}; what is lost for good has to be named: --lost ${[...lost, ...awaited].join(',')}`
    throw new FlotillaError(errorValue('OPERATOR_CONFLICT', message, { hint }))
  }
  if (shards.every(({ state }) => state === 'gone')) {
    const hint = 'where stores have just started, wait a moment; then see flotilla recover plan'
    throw new FlotillaError(errorValue('NOT_READY', 'no store that answers has anything of any shard', { hint }))
  }
}

function names(stores: readonly StoreId[]): string {
  return `${stores.length === 1 ? 'store' : 'stores'} ${stores.join(', ')}`
}

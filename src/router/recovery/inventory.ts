import { EMPTY_MAP, type ShardMap, type StoreId } from '../../../shard-map/index.ts'
import { FlotillaError, type ReplicaSurvey, type Reply, type Request, type StoreSurvey } from '../../protocol/index.ts'
import type { Channel } from '../channel.ts'
import type { Inventories } from './plan.ts'

/** Discovers all stores transitively from a few seeds, and collects their replica inventories. */
export interface Survey extends Inventories {
  /** Unreachable stores and their incarnations, which are empty if unknown. */
  readonly silent: ReadonlyMap<StoreId, string>
  /** Unreachable stores that an earlier recovery has fenced. */
  readonly givenUp: ReadonlySet<StoreId>
}

/** Allows for a store with many thousands of replicas. */
const SURVEY_MS = 3_000

/** Rejects if a store cannot take part, for example because it runs an older release. */
export async function surveyAll(channel: Channel, first: readonly StoreId[], awaits: WaitForStore): Promise<Survey> {
  const surveys = new Map<StoreId, StoreSurvey>()
  const incarnations = new Map<StoreId, string>(first.map((store) => [store, '']))
  const silent = new Map<StoreId, string>()
  const asked = new Set<StoreId>()
  const ended = new Set<string>()
  const isGivenUp = (store: StoreId): boolean => ended.has(incarnations.get(store) ?? '')
  for (;;) {
    const next = [...incarnations.keys()].filter((store) => !asked.has(store) && !isGivenUp(store))
    if (next.length === 0) break
    for (const store of next) asked.add(store)
    const found = await Promise.all(next.map((store) => surveyPatiently(channel, store, awaits)))
    for (const [place, survey] of found.entries()) {
      if (survey === undefined) silent.set(next[place] as StoreId, '')
      else surveys.set(survey.store, survey)
      for (const incarnation of survey?.givenUp ?? []) ended.add(incarnation)
      for (const { store, incarnation } of survey?.known ?? [])
        if (incarnation !== '' || !incarnations.has(store)) incarnations.set(store, incarnation)
    }
  }
  const givenUp = new Set([...incarnations.keys()].filter((store) => isGivenUp(store) && !surveys.has(store)))
  for (const store of silent.keys()) silent.set(store, incarnations.get(store) ?? '')
  for (const store of givenUp) silent.delete(store)
  return { surveys, silent, givenUp, map: await newestMap(channel, surveys) }
}

/** Waits for an unreachable store. One that has just started is discovered within a second or two. */
export type WaitForStore = (store: StoreId) => Promise<boolean>

async function surveyPatiently(
  channel: Channel,
  store: StoreId,
  awaits: WaitForStore,
): Promise<StoreSurvey | undefined> {
  for (;;) {
    const survey = await surveyOne(channel, store)
    if (survey !== undefined || !(await awaits(store))) return survey
  }
}

async function surveyOne(channel: Channel, store: StoreId): Promise<StoreSurvey | undefined> {
  const replicas: ReplicaSurvey[] = []
  for (let after = 0; ; ) {
    const reply = await ask(channel, store, { kind: 'recover', step: { kind: 'survey', after } }, SURVEY_MS)
    if (reply?.kind === 'error') throw new FlotillaError(reply.error)
    if (reply?.kind !== 'survey') return undefined
    const { survey } = reply
    replicas.push(...survey.replicas)
    if (!survey.hasMore) return { ...survey, replicas }
    after = survey.replicas.at(-1)?.shard.id ?? Number.POSITIVE_INFINITY
  }
}

/** Undefined if no store has a map. */
async function newestMap(channel: Channel, surveys: ReadonlyMap<StoreId, StoreSurvey>): Promise<ShardMap | undefined> {
  const [newest] = [...surveys.values()].sort((one, other) => other.mapVersion - one.mapVersion)
  if (newest === undefined || newest.mapVersion === EMPTY_MAP.version) return undefined
  const reply = await ask(channel, newest.store, { kind: 'map', since: 0 }, SURVEY_MS)
  return reply?.kind === 'map' ? reply.map : undefined
}

/** Resolves to undefined if the store does not respond. */
export function ask(channel: Channel, store: StoreId, request: Request, timeoutMs: number): Promise<Reply | undefined> {
  return new Promise((resolve) => {
    channel.request(store, request, timeoutMs, (reply) => resolve(typeof reply === 'string' ? undefined : reply))
  })
}

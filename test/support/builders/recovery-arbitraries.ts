/** Random steps of a recovery, and surveys, for the property tests of requests and replies. */
import * as fc from 'fast-check'
import type { Shard } from '../../../shard-map/index.ts'
import type { JsonValue } from '../../../src/machine/index.ts'
import type { RecoveryStep, StoreInventory } from '../../../src/protocol/index.ts'
import { history, store } from './map-arbitraries.ts'
import { settings } from './operate-arbitraries.ts'

const count = fc.oneof(fc.nat(9), fc.maxSafeNat())
const shard: fc.Arbitrary<Shard> = history
  .map((maps) => maps.at(-1)?.shards[0])
  .filter((first): first is Shard => first !== undefined)
const fencedStores = fc.array(fc.record({ store: fc.string(), incarnation: fc.string() }), { maxLength: 3 })
const bytes = fc.uint8Array({ maxLength: 20 })
const last = { lastIndex: count, lastTerm: count }

export const recoveryStep: fc.Arbitrary<RecoveryStep> = fc.oneof(
  fc.record({ kind: fc.constant('inventory' as const), after: count }),
  fc.record({ kind: fc.constant('fence' as const), stores: fencedStores, atMs: count }),
  fc.record({ kind: fc.constant('force-commit' as const), shard: count, replica: count }),
  fc.record({ kind: fc.constant('vote' as const), shard: count, replica: count, to: count, term: count, ...last }),
  fc.record({
    kind: fc.constant('force-configuration' as const),
    shard,
    replica: count,
    term: count,
    index: count,
    ...last,
  }),
  fc.record({ kind: fc.constant('bootstrap' as const), shard, replica: count, machine: bytes }),
  fc.record({ kind: fc.constant('report' as const), report: fc.string() }),
)

export const survey: fc.Arbitrary<StoreInventory> = fc.record({
  store: fc.string(),
  info: fc.string().map((id) => store(id)),
  known: fencedStores,
  fencedIncarnations: fc.array(fc.string(), { maxLength: 2 }),
  replicas: fc.array(
    fc.record({
      shard,
      replica: count,
      term: count,
      ...last,
      commitIndex: count,
      appliedIndex: count,
      revision: count,
      leader: fc.option(fc.string(), { nil: undefined }),
      leaderlessMs: fc.nat(),
      merging: fc.option(shard, { nil: undefined }),
      lacksState: fc.boolean(),
      dataAgeMs: fc.option(fc.nat(), { nil: undefined }),
    }),
    { maxLength: 3 },
  ),
  hasMore: fc.boolean(),
  damaged: fc.array(fc.record({ shard: count, reason: fc.string() }), { maxLength: 2 }),
  mapVersion: count,
  config: fc
    .record({ version: count, settings })
    .map(({ version, settings }) => ({ version, settings: new Map<string, JsonValue>(settings) })),
  reports: fc.array(fc.string(), { maxLength: 2 }),
})

/** Arbitrary messages of replica comparisons. */
import * as fc from 'fast-check'
import { planPlacementShard } from '../../../shard-map/index.ts'
import { NO_HASH_REASONS, type Reply, type Request } from '../../../src/protocol/index.ts'

const count = fc.nat()
const optionalCount = fc.option(count, { nil: undefined })
const text = fc.string()
const row = fc.oneof(
  text,
  text.map((name) => `\u0100${name}\0\u00ff`),
)

export const compareRequest: fc.Arbitrary<Request> = fc.record({
  kind: fc.constant('compare'),
  checkpoint: count,
  step: fc.oneof(
    fc.record({ what: fc.constant('open'), shard: count, isPaced: fc.boolean() }),
    fc.record({ what: fc.constant('poll') }),
    fc.record({ what: fc.constant('page'), from: row, withRows: fc.boolean(), read: fc.array(row) }),
    fc.record({ what: fc.constant('close'), comparedMs: optionalCount, holdsView: fc.boolean() }),
  ),
})

export const compareReply: fc.Arbitrary<Reply> = fc.record({
  kind: fc.constant('compare'),
  result: fc.oneof(
    fc.record({ what: fc.constant('pending') }),
    fc.record({ what: fc.constant('none'), reason: fc.constantFrom(...NO_HASH_REASONS) }),
    fc.record({
      what: fc.constant('hash'),
      shard: fc.constant(planPlacementShard(['s1'], 1)),
      index: count,
      hash: text,
      stateHash: text,
      keys: count,
      bytes: count,
      revision: count,
    }),
    fc.record({
      what: fc.constant('page'),
      hash: text,
      next: fc.option(row, { nil: undefined }),
      rows: fc.array(fc.tuple(row, text)),
      records: fc.array(fc.record({ row, value: fc.uint8Array(), revision: optionalCount, dueMs: optionalCount })),
    }),
  ),
})

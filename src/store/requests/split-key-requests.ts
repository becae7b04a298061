/** Finds the key that halves a shard's data or its load. */

import { type Key, middleOfLoad, PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import type { Request } from '../../protocol/index.ts'
import { findSplitKey } from '../lifecycle/middle-key.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { corruptionIn } from '../replica/corruption.ts'
import { invalidChange, notReady } from '../replica/errors.ts'
import { dataRange } from '../replica/initial-state.ts'
import type { Replica } from '../replica/replica.ts'
import type { RequestContext } from './request-context.ts'

/** Limits concurrent split-key searches, each of which reads several megabytes. */
const SPLIT_KEY_SEARCHES_MAX = 2
/**
 * A search that has taken this long accepts a key that is long or cuts transactions, because the placement driver waits only
 * 5 s for the reply.
 */
const SLOW_SEARCH_MS = 1_000

export class SplitKeyRequests {
  readonly #store: RequestContext
  #searches = 0

  constructor(store: RequestContext) {
    this.#store = store
  }

  handle(call: Call, replica: Replica, by: Extract<Request, { kind: 'find-middle' }>['by']): void {
    const shard = replica.group
    if (by === 'load') {
      findMiddleOfLoad(call, replica)
      return
    }
    if (this.#searches >= SPLIT_KEY_SEARCHES_MAX) {
      respondWithError(
        call,
        notReady(shard, `this store is already searching for the split keys of ${SPLIT_KEY_SEARCHES_MAX} shards`),
      )
      return
    }
    this.#searches++
    const { data, clock } = this.#store.options
    const slowAtMs = clock.nowMs() + SLOW_SEARCH_MS
    const hasTime = (): boolean => clock.nowMs() < slowAtMs
    const alternativesTo = (middle: Key): readonly Key[] =>
      hasTime() ? (replica.load.sampler?.alternativesTo(middle) ?? []) : []
    findSplitKey(data, dataRange(replica.shard), alternativesTo, hasTime).then(
      (key) => {
        this.#searches--
        call.respond({ kind: 'middle', key })
      },
      (error: unknown) => {
        // The engine is unreadable or closing.
        this.#searches--
        respondWithError(call, notReady(shard, `the data of shard ${shard} cannot be read: ${String(error)}`))
        if (corruptionIn(error) !== undefined) this.#store.loop.isolateFault(replica, error)
      },
    )
  }
}

function findMiddleOfLoad(call: Call, { group, shard, load }: Replica): void {
  const middle = middleOfLoad(shard, load.sampler?.parts(1) ?? [], PLAN_SETTINGS_DEFAULT)
  if (middle.ok) call.respond({ kind: 'middle', key: middle.key })
  else respondWithError(call, invalidChange(group, middle.message))
}

/** The admin methods of unsafe recovery. They run the coordinator, and then decommission the lost stores. */
import type { StoreId } from '../../../../shard-map/index.ts'
import { LIMITS } from '../../../base/index.ts'
import { FlotillaError } from '../../../protocol/index.ts'
import { type AdminHooks, type AdminRouter, type CallOptions, DRIVER_WAIT_MS } from '../../../router/index.ts'
import { Recovery } from './recovery.ts'
import type { RecoveryRequest, RecoverySurvey } from './recovery-survey.ts'

const DECOMMISSION_POLL_MS = 250

export interface RecoveryAdmin {
  /** Builds a recovery plan from the reachable stores. Needs neither a shard map nor a placement driver. */
  inspectLosses(lost: readonly StoreId[]): Promise<RecoverySurvey>
  /**
   * Recovers the shards that lost their quorum with the given stores. Returns the state when all of them serve or the
   * timeout expires; in that case it must be called again.
   */
  recover(request: RecoveryRequest, options?: CallOptions): Promise<RecoverySurvey>
}

export function recoveryAdmin({ context, admin, toPlacement }: AdminHooks): RecoveryAdmin {
  const recovery = new Recovery(context, async (count) => {
    const driverReply = toPlacement({ kind: 'allocate-ids', count }, { timeoutMs: DRIVER_WAIT_MS })
    // A recovered shard may have no leader yet. The next call retries.
    const reply = await driverReply.catch(() => undefined)
    return reply?.first
  })
  return {
    inspectLosses: (lost) => recovery.inspect(lost),
    async recover(request, { timeoutMs = LIMITS.requestTimeoutMsDefault, authority } = {}) {
      const { clock, backoffs } = context
      const untilMs = clock.nowMs() + timeoutMs
      const survey = await recovery.recover(request, timeoutMs, authority)
      if (survey.shards.some(({ state }) => state === 'lost')) return survey
      const members = new Set(survey.shards.flatMap(({ missing }) => missing))
      for (;;) {
        const pending = await decommissionLost(admin, request.lost, members)
        if (pending.length === 0 || clock.nowMs() >= untilMs) return { ...survey, pending }
        if (!(await backoffs.pause(DECOMMISSION_POLL_MS))) return { ...survey, pending }
      }
    },
  }
}

/**
 * Tries to decommission the lost stores, and returns those that are not gone yet. Requests fail until the placement
 * driver is elected and the recovered shards have reported their new members. A store that is still one of the
 * `members` of a shard can leave only if enough others remain, so it is awaited only until the driver has decided.
 */
async function decommissionLost(
  admin: AdminRouter,
  lost: readonly StoreId[],
  members: ReadonlySet<StoreId>,
): Promise<readonly StoreId[]> {
  const options = { timeoutMs: DRIVER_WAIT_MS }
  const map = await admin.map(options).catch(() => undefined)
  if (map === undefined) return lost
  const stores = map.stores.filter(({ id, state }) => lost.includes(id) && state !== 'gone' && state !== 'registered')
  const results = await Promise.allSettled(
    stores.map(({ id }) => admin.operate({ what: 'decommission', store: id, dryRun: false }, options)),
  )
  const isUndecided = results.map(
    (result) =>
      result.status === 'rejected' &&
      result.reason instanceof FlotillaError &&
      (result.reason.retryable || result.reason.outcome === 'unknown'),
  )
  return stores.map(({ id }) => id).filter((id, i) => isUndecided[i] || !members.has(id))
}

/** Waits for the nodes of `openStore` and `createCluster` to become ready. */
import { FlotillaError } from '../../protocol/index.ts'
import type { Node } from '../node.ts'
import { systemClock } from '../system.ts'

const READY_TIMEOUT_MS = 15_000

export async function untilReady(nodes: readonly Node[]): Promise<void> {
  const deadlineMs = systemClock.nowMs() + READY_TIMEOUT_MS
  for (;;) {
    for (const { store } of nodes) if (store.failure !== undefined) throw store.failure
    const reasons = nodes.flatMap((node) => node.notReady())
    if (reasons.length === 0) return
    if (systemClock.nowMs() > deadlineMs) {
      throw new FlotillaError({
        code: 'NOT_READY',
        message: `not ready after ${READY_TIMEOUT_MS / 1000} s: ${reasons[0]}`,
        outcome: 'none',
        retryable: true,
      })
    }
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

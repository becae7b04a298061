/** The faults of a soak test. One store is never restarted, because a restart would hide a leak. */
import type { Fault } from '../fault.ts'
import { NETWORK_FAULTS } from '../network-faults.ts'
import { OPERATOR_FAULTS } from '../operator-faults.ts'
import { PROCESS_FAULTS } from '../process-faults.ts'

export const SURVIVOR = 's1'
const CALM_MS = 10_000

function sparingSurvivor(fault: Fault): Fault {
  return {
    ...fault,
    async run(chaos, random, mark) {
      const spared = chaos.reserve(1, random, (id) => id === SURVIVOR)
      if (spared.length === 0) return 'not now'
      return await fault.run(chaos, random, mark).finally(() => chaos.release(spared))
    },
  }
}

/** Keeps the cluster free of faults, so that the workloads make progress and the median latency is meaningful. */
const calm: Fault = {
  name: 'calm',
  weight: 60,
  async run(chaos, random, mark) {
    const ids = chaos.reserve(chaos.cluster.ids.length, random)
    if (ids.length === 0) return 'not now'
    await mark.lasts(CALM_MS)
    chaos.release(ids)
    return 'done'
  },
}

export const SOAK_FAULTS: readonly Fault[] = [
  ...PROCESS_FAULTS.filter(({ name }) => name !== 'kill-all').map((fault) =>
    fault.name.startsWith('pause') ? fault : sparingSurvivor(fault),
  ),
  ...NETWORK_FAULTS,
  ...OPERATOR_FAULTS,
  calm,
]

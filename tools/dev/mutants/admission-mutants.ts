/** Mutants of the leader's admission queue. */
import type { Mutant } from './mutant.ts'

export const ADMISSION_MUTANTS: readonly Mutant[] = [
  {
    id: 'admit a write that was rejected',
    area: 'admission',
    file: 'src/store/turn/admission.ts',
    before: 'this.#remove(write), deadlinePassed',
    after: 'write.call, deadlinePassed',
    breaks: 'a write with outcome none is never applied',
  },
  {
    id: 'admit a new write before queued ones',
    area: 'admission',
    file: 'src/store/turn/admission.ts',
    before: ' && this.#queues[trafficClass].size === 0',
    after: '',
    breaks: "a tenant's small puts to one shard keep their order",
  },
  {
    id: 'keep the turn after a write',
    area: 'admission',
    file: 'src/store/turn/admission.ts',
    before: 'queues.delete(write.tenant)\n        queues.set',
    after: 'queues.set',
    breaks: 'tenants take turns',
  },
  {
    id: 'queue lock resolution and expiry',
    area: 'admission',
    file: 'src/store/turn/admission.ts',
    before: 'if (isCleanup(command)) return true',
    after: '',
    breaks: 'cleanup never waits for the writes that wait for it',
  },
  {
    id: 'count stalled bulk writes for ever',
    area: 'admission',
    file: 'src/store/turn/admission.ts',
    before: 'nowMs - this.#busyMs > STALLED_MS',
    after: 'false',
    breaks: 'shards without a quorum do not block the others',
  },
  {
    id: 'keep writes queued at a former leader',
    area: 'admission',
    file: 'src/store/turn/admission.ts',
    before: 'if (leads && ',
    after: 'if (',
    breaks: 'queued writes are redirected to the new leader',
  },
  {
    id: 'hold the window during a lock wait',
    area: 'admission',
    file: 'src/store/contention/contention-manager.ts',
    before: 'call.observer?.release(call)\n    this.#locks.wait',
    after: 'this.#locks.wait',
    breaks: 'a write that waits for a lock does not block others',
  },
  {
    id: 'send a renewal as interactive traffic',
    area: 'admission',
    file: 'src/router/write-shapes.ts',
    before: 'isRenewal(command.operations)',
    after: 'false',
    breaks: "a renewal passes its own tenant's backlog",
  },
]

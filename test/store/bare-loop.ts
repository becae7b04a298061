/** A `Loop` with stubbed dependencies, for testing it without a store. */
import { MemoryBudget, SeededRandom, silentEvents, silentLogger } from '../../src/base/index.ts'
import type { DataStore, LogStore } from '../../src/storage/index.ts'
import { RAFT_SETTINGS_DEFAULT, type Replica } from '../../src/store/replica/replica.ts'
import { Loop } from '../../src/store/turn/loop.ts'
import type { LoopHooks, LoopOptions } from '../../src/store/turn/loop-hooks.ts'
import type { Transport } from '../../src/transport/index.ts'
import { UNKNOWN_TIME } from './times.ts'

export function bareLoop(
  given: Pick<LoopOptions, 'clock'> & { log?: object; hooks?: Partial<LoopHooks>; replicas?: LoopOptions['replicas'] },
): Loop {
  const { clock, log = { dirty: false }, hooks = {}, replicas = new Map() } = given
  return new Loop({
    memory: new MemoryBudget(clock),
    storeId: 's1',
    raft: RAFT_SETTINGS_DEFAULT,
    random: new SeededRandom(1),
    clock,
    log: log as LogStore,
    data: {} as DataStore,
    transport: { flush() {}, holdUntilFlush() {} } as unknown as Transport,
    events: silentEvents,
    logger: silentLogger,
    hooks: { becameActive: () => {}, ...hooks } as LoopHooks,
    replicas,
    time: UNKNOWN_TIME,
  })
}

/** A stub marked as installing a snapshot, so the loop delivers messages and ticks but takes no Ready. */
export function stubReplica(raft: object): Replica {
  const state = {
    group: 7,
    installing: true,
    dirty: false,
    isTicking: false,
    isRetired: false,
    shard: { replicas: [] },
  }
  return { ...state, raft: { hasReady: () => false, ...raft } } as unknown as Replica
}

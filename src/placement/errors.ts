import { PLACEMENT_SHARD, type PlanRefusal } from '../../shard-map/index.ts'
import { type ErrorValue, errorValue } from '../protocol/index.ts'

/** The error for a placement driver that has lost its quorum. */
export function driverLost(leaderlessMs: number): ErrorValue {
  const seconds = Math.round(leaderlessMs / 100) / 10
  const message = `the placement driver (shard ${PLACEMENT_SHARD}) has had no leader for ${seconds} s: a majority of its replicas is unreachable`
  return errorValue('QUORUM_LOST', message, { shard: PLACEMENT_SHARD })
}

/** Converts a planner's rejection into an API error with a hint. */
export function planRejected({ code, message, shard: blockingShard }: PlanRefusal, requested?: number): ErrorValue {
  const shard = blockingShard ?? requested
  const subject = shard === undefined ? {} : { shard }
  switch (code) {
    case 'shard-unknown':
      return errorValue('SHARD_NOT_FOUND', message, { hint: 'flotilla shard ls', retryable: false })
    case 'store-unknown':
      return errorValue('STORE_NOT_FOUND', message, { hint: 'flotilla store ls' })
    case 'shard-busy':
      return errorValue('OPERATOR_CONFLICT', message, {
        ...subject,
        hint: 'wait for it (flotilla operator wait ID) or cancel it (flotilla operator cancel ID)',
      })
    case 'in-joint':
    case 'store-not-up':
      return errorValue('OPERATOR_CONFLICT', message, { ...subject, hint: 'flotilla store ls' })
    case 'store-limit':
    case 'too-soon':
      return errorValue('OPERATOR_CONFLICT', message, { ...subject, hint: 'retry when other operators have finished' })
    case 'no-leader':
      return errorValue('NO_LEADER', message, subject)
    case 'no-room':
      return errorValue('INVALID_ARGUMENT', message, { ...subject, hint: 'choose another store, or free disk space' })
    case 'below-replication-factor':
      return errorValue('INVALID_ARGUMENT', message, {
        ...subject,
        hint: 'another store must be available for the replicas: flotilla store ls',
      })
    case 'no-neighbour':
      return errorValue('INVALID_ARGUMENT', message, {
        ...subject,
        hint: 'only adjacent shards can merge: flotilla shard map',
      })
    case 'bad-split-key':
      return errorValue('INVALID_ARGUMENT', message, {
        ...subject,
        hint: 'choose a key inside the range that flotilla shard show prints',
      })
    case 'map-full':
      return errorValue('INVALID_ARGUMENT', message, {
        ...subject,
        hint: 'reduce the number of shards by increasing placement.merge.bytes and placement.split.bytes',
      })
    case 'already-there':
    case 'not-there':
    case 'not-a-voter':
    case 'replica-unfit':
    case 'not-a-data-shard':
    case 'single-hot-key':
    case 'no-samples':
    case 'too-big':
    case 'too-busy':
    case 'worse-isolation':
    case 'no-target':
    case 'nothing-to-do':
      return errorValue('INVALID_ARGUMENT', message, {
        ...subject,
        hint: shard === undefined ? 'flotilla shard ls' : `flotilla shard show ${shard}`,
      })
  }
}

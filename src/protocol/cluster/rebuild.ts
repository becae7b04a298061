/**
 * The messages that rebuild a replica from the one that an administrator keeps. Stores up to 0.5.0 reject the request.
 *
 *   request  [shard, membership epoch, range epoch, step, the step's fields…]
 *   reply    [revision, isKept, null or [target, state, reason or null]]
 */
import type { Epoch, ShardId, StoreId } from '../../../shard-map/index.ts'
import { LIMITS, unreachable } from '../../base/index.ts'
import type { FieldReader } from '../encoding/field-reader.ts'

/** Append only: steps and states are encoded as their indexes. */
const STEPS = ['inspect', 'end-watches', 'start', 'release', 'set-floor'] as const
const STATES = ['running', 'finished', 'failed'] as const

/** Exceeds the revisions that a shard can issue between reading its counter and raising it. */
export const REBUILD_REVISION_GAP = 2 ** 20

export type RebuildStep =
  /** Changes nothing, and is the only step that ignores the epoch. */
  | { readonly kind: 'inspect' }
  /** Makes the replica raise the counter to `revision` before it proposes anything else as leader. */
  | { readonly kind: 'set-floor'; readonly revision: number }
  /** Makes the replica compact its change history as soon as its counter has been raised to `revision`. */
  | { readonly kind: 'end-watches'; readonly revision: number }
  /** Marks the leader as the kept replica for its term, and makes it send its state to `target`, if there is one. */
  | { readonly kind: 'start'; readonly target: StoreId | undefined }
  /** The target asks the leader for permission to install. The leader first raises the counter to `revision`. */
  | { readonly kind: 'release'; readonly target: StoreId; readonly revision: number }

export interface RebuildRequest {
  readonly kind: 'rebuild'
  readonly shard: ShardId
  readonly epoch: Epoch
  readonly step: RebuildStep
}

export interface RebuildProgress {
  readonly target: StoreId
  readonly state: (typeof STATES)[number]
  /** Why it failed. */
  readonly reason: string | undefined
}

export interface RebuildReply {
  readonly kind: 'rebuild'
  /** The replica's revision counter. */
  readonly revision: number
  /** Whether the replica has led without interruption since a `start` step. */
  readonly isKept: boolean
  /** The latest rebuild from this replica since it started or installed a Raft snapshot. */
  readonly latest: RebuildProgress | undefined
}

export function rebuildRequestToPlain({ shard, epoch, step }: RebuildRequest): unknown[] {
  const target = 'target' in step ? [step.target ?? null] : []
  const revision = 'revision' in step ? [step.revision] : []
  return [shard, epoch.membership, epoch.range, STEPS.indexOf(step.kind), ...target, ...revision]
}

export function readRebuildRequest(fields: FieldReader): RebuildRequest {
  const shard = fields.count()
  const epoch = { membership: fields.count(), range: fields.count() }
  return { kind: 'rebuild', shard, epoch, step: readStep(fields) }
}

function readStep(fields: FieldReader): RebuildStep {
  const kind = fields.choice(STEPS)
  switch (kind) {
    case 'inspect':
      return { kind }
    case 'set-floor':
    case 'end-watches':
      return { kind, revision: fields.count(0, LIMITS.raisedRevisionMax) }
    case 'start':
      return { kind, target: fields.optional(() => fields.text()) }
    case 'release':
      return { kind, target: fields.text(), revision: fields.count(0, LIMITS.raisedRevisionMax) }
    default:
      return unreachable(kind)
  }
}

export function rebuildReplyToPlain({ revision, isKept, latest }: RebuildReply): unknown[] {
  const progress = latest && [latest.target, STATES.indexOf(latest.state), latest.reason ?? null]
  return [revision, isKept, progress ?? null]
}

export function readRebuildReply(fields: FieldReader): RebuildReply {
  return {
    kind: 'rebuild',
    revision: fields.count(),
    isKept: fields.flag(),
    latest: fields.optional(() => fields.nested(readProgress)),
  }
}

function readProgress(fields: FieldReader): RebuildProgress {
  return { target: fields.text(), state: fields.choice(STATES), reason: fields.optional(() => fields.text()) }
}

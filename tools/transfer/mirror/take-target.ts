/**
 * The checks before a mirror writes. The target must be empty, belong to a mirror of the same source, or be released
 * with `--replace`. No other process may be mirroring into it, and mirrors must not form a cycle.
 */
import { utf8Encode } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenRevision } from '../../../src/router/index.ts'
import { CliError, displayKey, EXIT, keyOf } from '../../cli/index.ts'
import { requireSupportedGateway } from '../../cli/release.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { clusterIds, type Identity, isReplaced } from '../identity.ts'
import { isClientKey, MIRROR_CHECKPOINTS, spanOf } from '../keys.ts'
import { hasKey } from '../scan.ts'
import { Checkpoint, hasLiveWriter, type MirrorState, parseCheckpoint, readCheckpoint } from './checkpoint.ts'

export interface MirrorPair {
  readonly source: ClusterConnection
  readonly target: ClusterConnection
  readonly prefix: string
}

export interface AcquiredTarget {
  readonly checkpoint: Checkpoint
  /** Of the source. */
  readonly identity: Identity
}

export const REPLACE_HINT =
  'flotilla mirror FROM TO --replace    make the target equal to the source, deleting its other keys'

/** Rejects with `CliError`, without having written user keys, if the mirror must not start. */
export async function takeTarget({ source, target, prefix }: MirrorPair, replace: boolean): Promise<AcquiredTarget> {
  const span = spanOf(utf8Encode(prefix))
  const key = MIRROR_CHECKPOINTS + span.start
  const from = source.session.endpoints
  // Not retried: at startup, a wrong address is more likely than an outage.
  for (const { session } of [source, target]) await requireSupportedGateway(session)
  const stored = await explainingDenial(target, () => readCheckpoint(target, key))
  const known = stored && stateOf(stored.document)
  const identity = await source.retry(async () => ({
    ids: await clusterIds(source.session),
    revision: tokenRevision(span, await source.position(span)),
  }))
  const isSame = known !== undefined && isSameSource(known, identity, from, span)
  const isResumed = !replace && isSame && known.position !== null && known.guard !== null
  if (!isResumed && !replace && (await target.retry(() => hasKey(target.session, span, isClientKey)))) {
    const where = prefix === '' ? '' : ` under ${displayKey(span.start)}`
    const origin = known === undefined || isSame ? '' : `, mirrored from a different cluster (${known.from.join(',')})`
    throw precondition(`the target already has keys${where}${origin}`, REPLACE_HINT)
  }
  if (stored !== undefined && (await hasLiveWriter(target, key, stored))) {
    const { writer } = stored.document
    throw precondition(`process ${writer?.pid} on ${writer?.host} is already mirroring into the target`)
  }
  const fresh: MirrorState = {
    from,
    sourceIds: identity.ids,
    position: null,
    copiedTo: '',
    guard: null,
    writing: [],
    revisionsAbove: known?.revisionsAbove ?? 0,
  }
  const checkpoint = new Checkpoint(target, key, known ?? fresh, stored?.revision ?? 0)
  await checkpoint.take()
  try {
    await explainingDenial(source, () => rejectCycle(source, key, checkpoint))
  } catch (error) {
    await (stored === undefined ? checkpoint.remove() : checkpoint.release())
    throw error
  }
  checkpoint.update(isResumed ? { from: [...new Set([...known.from, ...from])] } : fresh)
  return { checkpoint, identity }
}

function isSameSource(known: MirrorState, now: Identity, from: readonly string[], span: KeySpan): boolean {
  const { sourceIds: ids = [], position } = known
  if (isReplaced({ ids, revision: tokenRevision(span, position ?? '') }, now)) return false
  // A checkpoint without ids knows its source only by address.
  return ids.length > 0 || known.from.some((endpoint) => from.includes(endpoint))
}

/** Drops the fields that belong to the process that wrote the checkpoint. */
function stateOf({
  from,
  sourceIds = [],
  position,
  copiedTo,
  guard,
  writing,
  revisionsAbove,
}: MirrorState): MirrorState {
  return { from, sourceIds, position, copiedTo, guard, writing, revisionsAbove }
}

/** Rejects if the source is the target of a running mirror with an overlapping prefix. */
async function rejectCycle(source: ClusterConnection, ownKey: string, checkpoint: Checkpoint): Promise<void> {
  for await (const { items } of source.scanKeys(spanOf(utf8Encode(MIRROR_CHECKPOINTS)))) {
    for (const key of items.map(keyOf).filter((each) => each.startsWith(ownKey) || ownKey.startsWith(each))) {
      const [entry] = await source.read([key])
      const stored = entry && parseCheckpoint(entry)
      if (stored?.document.run === checkpoint.run)
        throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', '<from> and <to> must be different clusters')
      if (stored === undefined || !(await hasLiveWriter(source, key, stored))) continue
      const origin = stored.document.from.join(',')
      throw precondition(`the source is the target of a running mirror from ${origin}`, `flotilla mirror ${origin} TO`)
    }
  }
}

function precondition(message: string, ...next: string[]): CliError {
  return new CliError(EXIT.precondition, 'PRECONDITION_FAILED', message, next)
}

async function explainingDenial<Result>({ name }: ClusterConnection, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work()
  } catch (error) {
    if (!(error instanceof CliError) || error.code !== 'PERMISSION_DENIED') throw error
    const message = `the token of the ${name} must cover ${MIRROR_CHECKPOINTS}, where mirrors keep their checkpoints`
    throw new CliError(
      error.exitCode,
      error.code,
      message,
      [],
      `add ${MIRROR_CHECKPOINTS} to the prefixes of the token`,
    )
  }
}

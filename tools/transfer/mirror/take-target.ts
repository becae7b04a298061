/**
 * Before a mirror writes anything: whether it may. The target must be empty, or be this mirror's already, or have been given up; nobody else may be mirroring into it, and nothing may go round in a circle.
 */
import type { Key } from '../../../shard-map/index.ts'
import { bytesToLatin1, prefixEnd, utf8Encode } from '../../../src/base/index.ts'
import { CliError, EXIT, printable } from '../../cli/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { isUserKey, keyOf, MIRROR_CHECKPOINTS, spanOf } from '../keys.ts'
import { Checkpoint, hasLiveWriter, type MirrorState, parseCheckpoint, readCheckpoint } from './checkpoint.ts'

export interface Ends {
  readonly source: ClusterConnection
  readonly target: ClusterConnection
  /** Only keys that begin so are mirrored. */
  readonly prefix: string
}

export interface Taken {
  readonly note: Checkpoint
  /** Whether the note says where to go on. */
  readonly isResumed: boolean
}

/** `replace`: whatever the target has may be replaced. Rejects with CliError for all that is in the way, and has written nothing then. */
export async function takeTarget({ source, target, prefix }: Ends, replace: boolean): Promise<Taken> {
  const key = MIRROR_CHECKPOINTS + bytesToLatin1(utf8Encode(prefix))
  const from = source.session.endpoints
  // At the beginning a wrong address is more likely than an outage.
  for (const { session } of [source, target]) await session.getJson('/version')
  const stored = await covered(target, () => readCheckpoint(target, key))
  const known = stored?.document
  const isSameSource = known?.from.some((endpoint) => from.includes(endpoint)) === true
  const isResumed = !replace && isSameSource && known.position !== null && known.guard !== null
  if (!isResumed && !replace) await refuseKeys(target, prefix, isSameSource ? undefined : known?.from)
  if (stored !== undefined && (await hasLiveWriter(target, key, stored))) throw busy(stored.document.writer)
  const fresh: MirrorState = {
    from,
    position: null,
    copiedTo: '',
    guard: null,
    writing: [],
    revisionsAbove: known?.revisionsAbove ?? 0,
    hasLifetimes: false,
  }
  const note = new Checkpoint(target, key, stateOf(known) ?? fresh, stored?.revision ?? 0)
  await note.take()
  try {
    await covered(source, () => refuseCircle(source, prefix, note))
  } catch (error) {
    await (stored === undefined ? note.remove() : note.release())
    throw error
  }
  // It may have been started with other gateways of the same cluster.
  note.update(isResumed ? { from: [...new Set([...known.from, ...from])] } : fresh)
  return { note, isResumed }
}

/** Without what belongs to the process that wrote it. */
function stateOf(document: MirrorState | undefined): MirrorState | undefined {
  if (document === undefined) return undefined
  const { from, position, copiedTo, guard, writing, revisionsAbove, hasLifetimes } = document
  return { from, position, copiedTo, guard, writing, revisionsAbove, hasLifetimes }
}

async function refuseKeys(
  target: ClusterConnection,
  prefix: string,
  others: readonly string[] | undefined,
): Promise<void> {
  const span = spanOf(utf8Encode(prefix))
  for (let { start } = span; ; ) {
    const { items, end } = await target.page({ start, end: span.end }, true)
    if (items.some((item) => isUserKey(keyOf(item)))) break
    if (end === span.end || end === undefined) return
    start = end
  }
  const which = prefix === '' ? 'keys already' : `keys that begin with ${printable(prefix)}`
  const whose = others === undefined ? '' : `, and was a mirror of ${others.join(',')}`
  throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', `the target has ${which}${whose}`, [
    'flotilla mirror FROM TO --replace    makes it the same as the source: what only the target has is deleted',
  ])
}

/** A cluster that is mirrored into hands on what it gets, and in a circle that would come back. */
async function refuseCircle(source: ClusterConnection, prefix: string, note: Checkpoint): Promise<void> {
  const notes = utf8Encode(MIRROR_CHECKPOINTS)
  const end = prefixEnd(notes)
  const { items } = await source.page({ start: MIRROR_CHECKPOINTS, end: end && bytesToLatin1(end) })
  for (const item of items) {
    const key = keyOf(item)
    const stored = parseCheckpoint(item)
    if (stored === undefined || !overlaps(key.slice(MIRROR_CHECKPOINTS.length), bytesToLatin1(utf8Encode(prefix))))
      continue
    const { run, from } = stored.document
    if (run === note.run)
      throw new CliError(
        EXIT.usage,
        'INVALID_ARGUMENT',
        'both addresses are of the same cluster, and nothing was copied',
      )
    if (!(await hasLiveWriter(source, key, stored))) continue
    const message = `the source is itself the target of a mirror that runs, from ${from.join(',')}`
    throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', message, [
      `flotilla mirror ${from.join(',')} TO    mirrors the cluster that is written`,
    ])
  }
}

function overlaps(one: Key, other: Key): boolean {
  return one.startsWith(other) || other.startsWith(one)
}

function busy(writer: { readonly pid: number; readonly host: string } | null): CliError {
  const who = writer === null ? 'another process' : `process ${writer.pid} on ${writer.host}`
  return new CliError(EXIT.precondition, 'PRECONDITION_FAILED', `${who} mirrors into the target already`)
}

async function covered<Answer>({ name }: ClusterConnection, work: () => Promise<Answer>): Promise<Answer> {
  try {
    return await work()
  } catch (error) {
    if (!(error instanceof CliError) || error.code !== 'PERMISSION_DENIED') throw error
    const message = `the token of the ${name} may not read the keys that begin with ${MIRROR_CHECKPOINTS}, where mirrors leave notes`
    throw new CliError(
      error.exitCode,
      error.code,
      message,
      [],
      `add ${MIRROR_CHECKPOINTS} to the prefixes of the token`,
    )
  }
}

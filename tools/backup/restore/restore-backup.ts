/**
 * Restores a backup or restore point: checks the target and the files, raises the cluster's revisions, pre-splits the
 * target, writes the records, and verifies them. An interrupted restore resumes from its checkpoint.
 */

import { randomUUID } from 'node:crypto'
import type { Key } from '../../../shard-map/index.ts'
import { CliError, displayKey, EXIT, keyOf, printable, type Session, shellPath, write } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { presplit } from '../../transfer/bulk/presplit.ts'
import {
  type ChangedIndexes,
  type Rebuild,
  warnAboutCollections,
  warnAboutIndexes,
} from '../../transfer/collections/rebuild-warning.ts'
import { clusterIdsWithRetries, sharesId } from '../../transfer/identity.ts'
import { FEED_CHECKPOINTS, isClientKey, keyToBase64 } from '../../transfer/keys.ts'
import { raiseRevisions } from '../../transfer/raise-revisions.ts'
import { hasKey } from '../../transfer/scan.ts'
import { onInterruption } from '../interruption.ts'
import { isEmptyBackup } from '../manifest.ts'
import { type ContentOptions, readContents } from './contents.ts'
import type { KeptDifferences } from './kept-keys.ts'
import { type Effect, previewRestore } from './preview.ts'
import { type Progress, RestoreCheckpoint, removeCheckpoints } from './restore-checkpoint.ts'
import { SortedChanges } from './sorted-changes.ts'
import { type Plan, type RestoreMode, writeRecords } from './write-records.ts'

export interface RestoreOptions extends ContentOptions {
  readonly mode: RestoreMode
  readonly concurrency: number
  readonly isResumed: boolean
  readonly isDryRun: boolean
  /** Removed on success, so that a later `--resume` cannot return to an abandoned restore. */
  readonly superseded: readonly RestoreCheckpoint[]
  /** Called before any write if there are no user keys to restore. */
  readonly warnEmpty: () => Promise<void>
  /** Called before existing keys may be changed. Rejects to cancel. Computing the effect scans the target. */
  readonly confirm: (effect: () => Promise<Effect>) => Promise<void>
}

export interface Restored extends Partial<Effect>, Partial<KeptDifferences> {
  /** Number of selected records in the backup, without the expired ones. */
  readonly keys: number
  readonly expired: number
  /** Number of unreadable records in the backup. */
  readonly lost: number
  /** Number of records that were missing or different when read back. */
  readonly different: number
  readonly inconsistentCollections?: readonly Rebuild[]
  readonly changedIndexes?: readonly ChangedIndexes[]
}

type Counts = Partial<Restored> & Pick<Restored, 'expired'>

interface Settings {
  readonly feeds?: { readonly value: readonly { readonly name: string; readonly key?: string }[] }
}

/**
 * The keys that the feeds of a cluster maintain. A restore neither counts them as user data nor overwrites them.
 *
 * Returns the checkpoint, lock and health key of each configured feed. Requires a token with the `admin` role.
 */
async function feedKeys(session: Session): Promise<ReadonlySet<Key>> {
  const { document } = await withRetries(session, (untilMs) => session.getJson<Settings>('/admin/config', untilMs))
  const checkpoints = (document.feeds?.value ?? []).map(({ name, key = FEED_CHECKPOINTS + name }) => keyOf({ key }))
  return new Set(checkpoints.flatMap((key) => [key, `${key}/lock`, `${key}/health`]))
}

interface Report {
  readonly phase: 'started' | 'finished'
  readonly keys: number
  readonly deleted?: number
}

/**
 * Reports the start and end of a restore to the cluster. A failure only warns, because it must not prevent a recovery.
 */
function restoreReporter(session: Session, { source, mode, selection }: Plan): (report: Report) => Promise<void> {
  const { clock } = session.context
  const { start, end } = selection.target
  const run = { id: randomUUID(), start: keyToBase64(start), end: end === undefined ? null : keyToBase64(end) }
  const startedMs = clock.nowMs()
  return (report) => {
    const replaced = mode === 'replace' ? { ...run, elapsedMs: Math.ceil(clock.nowMs() - startedMs) } : undefined
    const fields = { ...report, takenAt: source.takenAt, mode }
    return sendReport(session, fields, replaced)
  }
}

async function sendReport(session: Session, report: Report, replaced?: object): Promise<void> {
  const warn = (text: string) => write(session.context.stderr, `warning: ${printable(text)}\n`)
  try {
    const { headers } = await session.client.send({
      method: 'POST',
      path: '/admin/restores',
      isIdempotent: true,
      headers: { 'Content-Type': 'application/json' },
      body: Buffer.from(JSON.stringify({ ...report, replaced })),
    })
    const warning = headers['flotilla-warning']
    if (typeof warning === 'string') await warn(warning)
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    await warn(`no audit event records that the restore ${report.phase}: ${error.message}`)
  }
}

export async function restoreBackup(session: Session, options: RestoreOptions): Promise<Restored> {
  const { source, selection, mode } = options
  const cluster = await clusterIdsWithRetries(session)
  const checkpoint = new RestoreCheckpoint(
    source.replay?.log.folder ?? source.backup,
    selection,
    mode === 'if-absent',
    session.context.env,
  )
  const resumed = await progressToResume(checkpoint, cluster, options)
  const skipped = await feedKeys(session)
  if (mode === 'empty' && resumed === undefined) await requireEmptyTarget(session, options, skipped)
  const sorted = new SortedChanges()
  try {
    const contents = await readContents(session.context, options, sorted)
    const { TotalsGuard } = await import('../../transfer/collections/totals-guard.ts')
    const guard = new TotalsGuard(session)
    const plan: Plan = {
      ...options,
      ...contents,
      cluster,
      skipped: new Set([...skipped, ...contents.statusKeys]),
      checkpoint,
      resumed,
      guard,
    }
    const { keys, lost } = contents
    if (keys === 0 && mode === 'replace' && selection.into !== selection.prefix) {
      const message = `no key had the prefix ${displayKey(selection.prefix)}, so --replace would only empty ${displayKey(selection.into)}`
      throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', message, [], 'check --prefix, or use delete-range')
    }
    if (keys === 0 || (source.replay === undefined && isEmptyBackup(source.manifest))) await options.warnEmpty()
    const { inconsistentCollections } = await import('./inconsistent-collections.ts')
    const { toRebuild, changes, isIntact } = await inconsistentCollections(session.context, session, plan, guard.known)
    guard.isIntact = isIntact
    const rebuilds = await warnAboutCollections(session, 'restore', toRebuild)
    const changedIndexes = await warnAboutIndexes(session, 'restore', changes)
    const summary = (counts: Counts): Restored => ({
      keys: keys - counts.expired,
      lost,
      different: 0,
      ...(rebuilds.length > 0 && { inconsistentCollections: rebuilds }),
      ...(changedIndexes.length > 0 && { changedIndexes }),
      ...counts,
    })
    if (options.isDryRun) return summary(await previewRestore(session, plan))
    if (mode === 'overwrite' || mode === 'replace') await options.confirm(() => previewRestore(session, plan))
    const report = restoreReporter(session, plan)
    await report({ phase: 'started', keys })
    const result = summary(await execute(session, plan))
    await removeCheckpoints(options.superseded, cluster)
    await report({ phase: 'finished', keys: result.created ?? result.keys, deleted: result.deleted ?? 0 })
    // Another writer may have changed keys, or used a collection, during the restore.
    const changed = result.different && (await inconsistentCollections(session.context, session, plan, undefined, true))
    const disturbed = new Set([...(changed ? changed.toRebuild : []), ...guard.unready]).difference(new Set(toRebuild))
    const all = [...rebuilds, ...(await warnAboutCollections(session, 'restore', [...disturbed]))]
    return { ...result, ...(all.length > 0 && { inconsistentCollections: all }) }
  } finally {
    await sorted.close()
  }
}

/** A checkpoint permits writes to a non-empty cluster, and skips records, so it must match exactly. */
async function progressToResume(
  checkpoint: RestoreCheckpoint,
  cluster: readonly string[],
  { source, command, mode, isResumed, isDryRun }: RestoreOptions,
): Promise<Progress | undefined> {
  const progress = await checkpoint.read()
  if (progress === undefined) return undefined
  const isSameCluster = sharesId(progress.cluster, cluster)
  if (!isSameCluster || progress.takenAt !== source.takenAt) {
    if (!isResumed) return undefined
    const difference = isSameCluster ? `is as of ${progress.takenAt}` : 'wrote to a different cluster'
    const message = `the interrupted restore of ${source.location} ${difference}; nothing was restored`
    const hint = `check ${isSameCluster ? '--at' : 'the endpoint'}, or omit --resume to start over`
    throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', message, [], hint)
  }
  // Conditional writes can be repeated until workers have received jobs. Only the start of the TTLs carries over.
  if (mode === 'if-absent' && progress.jobPhase === undefined) return isResumed ? { ...progress, done: 0 } : undefined
  if (isResumed || isDryRun) return progress
  const percent = Math.floor((100 * progress.done) / Math.max(1, progress.keys))
  throw new CliError(
    EXIT.usage,
    'INVALID_ARGUMENT',
    `a restore of ${source.location} was interrupted at ${percent} %`,
    [`${command} --resume`, `rm ${shellPath(checkpoint.path)}    to start over`],
  )
}

/** Restored and existing records would be hard to separate afterwards. */
async function requireEmptyTarget(
  session: Session,
  { selection, command, isDryRun }: RestoreOptions,
  skipped: ReadonlySet<Key>,
): Promise<void> {
  if (!(await hasKey(session, selection.target, (key) => isClientKey(key) && !skipped.has(key)))) return
  const dryRun = isDryRun ? '' : ' --dry-run'
  const [target, ...next] = selection.isEverything
    ? [
        'the cluster',
        `${command} --overwrite${dryRun}    count the keys that --overwrite would revert, under all prefixes`,
        `${command} --prefix PREFIX    restore one prefix, and leave the others alone`,
      ]
    : [
        `the prefix ${displayKey(selection.into)}`,
        `${command} --if-absent    restore only the missing keys`,
        `${command} --replace${dryRun}    count the keys that --replace would revert and delete`,
      ]
  throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', `${target} is not empty; nothing was restored`, next)
}

async function execute(session: Session, plan: Plan): Promise<Counts> {
  const { source, selection, mode } = plan
  const interrupted = onInterruption(session.context, 'interrupted')
  const origin = source.replay?.point ?? source.manifest
  // Raising revisions ends the watches of all prefixes, so a repair of a live cluster does not do it.
  const isRepair = !selection.isEverything || (mode === 'if-absent' && sharesId(origin.cluster ?? [], plan.cluster))
  if (!isRepair) await withRetries(session, (untilMs) => raiseRevisions(session, origin.revision, untilMs))
  if (plan.resumed === undefined && (mode === 'empty' || !isRepair))
    await presplit(session, plan.splitKeys, interrupted)
  try {
    const { created, deleted, different, expired, ...differences } = await writeRecords(session, plan, interrupted)
    if (mode === 'if-absent') return { created, kept: plan.keys - expired - created, expired, ...differences }
    return mode === 'replace' ? { different, deleted, expired } : { different, expired }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const saved = mode === 'if-absent' ? undefined : await plan.checkpoint.read()
    const message = error.message + (saved === undefined ? '' : `; ${saved.done} of ${saved.keys} keys are restored`)
    throw new CliError(error.exitCode, error.code, message, [`${plan.command} --resume`], error.hint)
  }
}

/** One run of `flotilla migrate`: copy, follow until stopped, then compare until both sides agree. */
import { sleep } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { CliError, displayJsonKey, EXIT, keyOf, printable, type Session, write } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { withRetries } from '../../cli/retry.ts'
import { StopRequest } from '../../cli/stop-request.ts'
import { ClusterConnection } from '../cluster-connection.ts'
import { SourceDataLoss, Transfer } from '../engine.ts'
import { clusterIds, isReplaced } from '../identity.ts'
import { isClientKey, keyToBase64, spanOf } from '../keys.ts'
import { hasKey } from '../scan.ts'
import type { Source } from '../source.ts'
import { KeyOwnership } from './key-ownership.ts'
import { Ledger, type LedgerHeader } from './ledger.ts'

export interface MigrationOptions {
  /** The address of the source without credentials. */
  readonly address: string
  readonly prefix: string
  readonly addPrefix: string
  readonly once?: true
  readonly overwrite?: true
  readonly resume?: true
  readonly allowMassDelete?: true
  /** Following ends after this time without a changed value. */
  readonly quietMs: number
}

export interface MigrationResult {
  readonly source: string
  /** Keys in the source. */
  readonly keys: number
  /** Keys that only the cluster has under the prefix. */
  readonly others: number
  /** Source keys that were changed or deleted only in the cluster, and stay that way. */
  readonly kept: number
  /** Keys that changed on both sides and differ. They keep the cluster's state. */
  readonly conflicts: readonly string[]
  /** The number of keys that cannot be stored, by reason. */
  readonly leftOut: Readonly<Record<string, number>>
  /** Whether the last comparison found nothing to copy, and no conflict. */
  readonly isEqual: boolean
}

const POLL_MS = 200
/** With backoff, an outage of about 25 seconds. */
const ATTEMPTS_MAX = 12
const COMPARISONS_MAX = 5
const COMPARE_AGAIN_MS = 500
const NAMES_SHOWN = 3

export async function runMigration(
  session: Session,
  source: Source,
  options: MigrationOptions,
): Promise<MigrationResult> {
  const { address, prefix, addPrefix } = options
  const span = spanOf(Buffer.from(addPrefix + prefix))
  // Not retried: at startup, a wrong address is more likely than an outage.
  const current: LedgerHeader = {
    format: 1,
    source: await withinTimeout(session, source, source.identify()),
    target: { ids: await clusterIds(session) },
  }
  if (options.once !== true) await withinTimeout(session, source, source.changes())
  const ledger = await Ledger.open(session.context, JSON.stringify([session.endpoints, address, prefix, addPrefix]))
  let isUnfinished = true
  try {
    const target = new ClusterConnection('target', session, () => {}, ATTEMPTS_MAX)
    const ownership = new KeyOwnership(ledger, target)
    const stored = await ledger.readHeader()
    isUnfinished = stored !== undefined
    const resumed = await resumePoint(
      session,
      span,
      stored && !isReplaced(stored.target, current.target) ? stored : undefined,
      options,
    )
    if (resumed === undefined) {
      await ledger.clear()
      if (options.overwrite === true) await ownership.adoptExisting(span)
      await ledger.writeHeader(current)
    }
    isUnfinished = true
    const transfer = new Transfer({
      source: retrying(session, source),
      identity: (resumed ?? current).source,
      target,
      span,
      addedPrefix: keyOf({ key: addPrefix }),
      ownership,
      isFollowing: options.once !== true,
    })
    transfer.allowsMassDelete = options.allowMassDelete === true
    transfer.allowsReplacedSource = transfer.allowsMassDelete
    const isStable = await copyAndVerify(session, transfer, ownership, options).catch(async (error: unknown) => {
      // Keeps the old flush count, so that a resumed run audits the source again.
      const { flushes } = (resumed ?? current).source
      await ledger.writeHeader({
        ...current,
        source: { ...transfer.identity, ...(flushes === undefined ? {} : { flushes }) },
      })
      throw withResumeHint(error)
    })
    isUnfinished = !isStable
    return migrationResult(source, transfer, ownership, isStable)
  } finally {
    await ledger.close(isUnfinished)
  }
}

/**
 * Returns the header to resume from, or undefined to start afresh. Rejects if the target has keys of unknown origin.
 */
async function resumePoint(
  session: Session,
  span: KeySpan,
  stored: LedgerHeader | undefined,
  { resume, overwrite, prefix, addPrefix }: MigrationOptions,
): Promise<LedgerHeader | undefined> {
  if (!(await hasKey(session, span, isClientKey))) return undefined
  // After an interruption, `--overwrite` resumes too: starting afresh would overwrite the writers that have moved.
  if (overwrite === true || (resume === true && stored !== undefined)) {
    if (stored !== undefined) await write(session.context.stderr, 'resuming an interrupted migration\n')
    return stored
  }
  const message = `the cluster already has keys${span.start === '' ? '' : ` under ${displayJsonKey({ key: addPrefix + prefix })}`}`
  const reason = resume === true ? `${message}, and this machine has no ledger of an interrupted migration` : message
  throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', reason, [
    stored === undefined
      ? 'flotilla migrate ... --overwrite           replace the keys that the source also has'
      : 'flotilla migrate ... --resume              continue the interrupted migration',
    'flotilla migrate ... --add-prefix NAME/    copy to another prefix',
  ])
}

/** Returns whether the last comparison found nothing to copy. */
async function copyAndVerify(
  { context }: Session,
  transfer: Transfer,
  ownership: KeyOwnership,
  { once, quietMs }: MigrationOptions,
): Promise<boolean> {
  const stop = new StopRequest(context)
  const progress = new ProgressLine(context, 'copied')
  try {
    for (transfer.compare(); transfer.isComparing; await transfer.step()) {
      if (stop.isRequested) throw new CliError(EXIT.interrupted, 'ABORTED', 'interrupted before all keys were copied')
      await progress.show({ keys: transfer.copied, bytes: transfer.bytes, fraction: undefined })
    }
  } finally {
    await progress.clear()
  }
  if (once !== true) {
    const end = Number.isFinite(quietMs) ? '' : '; when all writers have stopped or moved, press Ctrl-C'
    await write(context.stderr, `everything is copied, and changes are followed${end}\n`)
    for (let activeMs = context.clock.nowMs(); !stop.isRequested && context.clock.nowMs() - activeMs < quietMs;) {
      const { modified } = transfer
      const wasBusy = await transfer.step()
      if (transfer.modified > modified) activeMs = context.clock.nowMs()
      if (!wasBusy) await sleep(context.clock, POLL_MS)
    }
  }
  for (let round = 1; round <= COMPARISONS_MAX; round++) {
    // Changes that were reported before the comparison must not count against it.
    await transfer.step()
    const { modified } = transfer
    ownership.startCounting()
    transfer.compare()
    while (transfer.isComparing) await transfer.step()
    await transfer.verifySource()
    if (transfer.modified === modified && !transfer.hasPending && !transfer.isComparing) return true
    await sleep(context.clock, COMPARE_AGAIN_MS)
  }
  return false
}

function retrying(session: Session, source: Source): Source {
  const retry = <Result>(work: () => Promise<Result>): Promise<Result> => {
    let failures = 0
    const failed = ({ message }: CliError): void => {
      if (++failures === 2) void write(session.context.stderr, `warning: ${message}; retrying\n`)
    }
    return withinTimeout(session, source, withRetries(session, work, { attemptsMax: ATTEMPTS_MAX, failed }))
  }
  return {
    name: source.name,
    renewsSilently: source.renewsSilently,
    identify: () => retry(() => source.identify()),
    changes: () => retry(() => source.changes()),
    list: (cursor) => retry(() => source.list(cursor)),
    read: (keys) => retry(() => source.read(keys)),
    close: () => source.close(),
  }
}

/** Applies `--timeout`, whatever the source's library waits for. The call runs on until the source is closed. */
function withinTimeout<Result>(
  { context, chosenTimeoutMs }: Session,
  { name }: Source,
  call: Promise<Result>,
): Promise<Result> {
  if (chosenTimeoutMs === undefined) return call
  return new Promise((resolve, reject) => {
    const timer = context.clock.after(chosenTimeoutMs, () =>
      reject(new CliError(EXIT.unavailable, 'UNAVAILABLE', `${name} did not respond within ${chosenTimeoutMs} ms`)),
    )
    call.finally(() => timer.cancel()).then(resolve, reject)
  })
}

function withResumeHint(error: unknown): unknown {
  if (!(error instanceof CliError)) return error
  const next =
    error instanceof SourceDataLoss
      ? 'flotilla migrate ... --resume --allow-mass-delete    accept the source as it is now, and delete what it lacks'
      : 'flotilla migrate ... --resume'
  return new CliError(error.exitCode, error.code, error.message, [...error.next, next], error.hint)
}

function migrationResult(
  source: Source,
  { oversized }: Transfer,
  ownership: KeyOwnership,
  isStable: boolean,
): MigrationResult {
  const leftOut: Record<string, number> = {}
  for (const [type, count] of source.unsupported ?? []) leftOut[`${type} keys`] = count
  for (const reason of new Set(oversized.values())) {
    const keys = [...oversized.keys()].filter((key) => oversized.get(key) === reason)
    const shown = keys.slice(0, NAMES_SHOWN).map(resultKey).join(', ')
    leftOut[`${reason} (${shown}${keys.length > NAMES_SHOWN ? ', ...' : ''})`] = keys.length
  }
  const { keys, others, kept } = ownership.counts
  const conflicts = [...ownership.conflicts].sort().map(resultKey)
  const isEqual = isStable && conflicts.length === 0
  return { source: source.name, keys: keys + oversized.size, others, kept, conflicts, leftOut, isEqual }
}

/** The result is also printed as JSON, where scripts rely on this form. */
function resultKey(key: string): string {
  return printable(keyToBase64(key), 'base64')
}

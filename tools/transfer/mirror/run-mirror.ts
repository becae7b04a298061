/**
 * One run of `flotilla mirror`: acquires the target, runs the mirror with its status report, and releases the target.
 */
import { CliError, type Session } from '../../cli/index.ts'
import { ClusterConnection } from '../cluster-connection.ts'
import { SourceDataLoss } from '../engine.ts'
import { Mirror } from './mirror.ts'
import { MirrorReport } from './mirror-report.ts'
import { REPLACE_HINT, takeTarget } from './take-target.ts'

export interface MirrorSessions {
  readonly source: Session
  readonly target: Session
  readonly prefix: string
  /** Throws once the user has asked the command to stop. */
  readonly interrupted: () => void
}

export async function runMirror(
  { source, target, prefix, interrupted }: MirrorSessions,
  { replace = false, untilCaughtUp = false }: { readonly replace?: boolean; readonly untilCaughtUp?: boolean },
): Promise<void> {
  const ends = {
    source: new ClusterConnection('source', source, interrupted),
    target: new ClusterConnection('target', target, interrupted),
    prefix,
  }
  const taken = await takeTarget(ends, replace)
  const mirror = new Mirror(ends, taken)
  const report = new MirrorReport(target.context, mirror, [ends.source, ends.target], target.format === 'table')
  report.start()
  try {
    await mirror.run(replace, () => untilCaughtUp && mirror.isCaughtUp)
    await report.print()
  } catch (error) {
    if (!(error instanceof SourceDataLoss)) throw error
    throw new CliError(error.exitCode, error.code, error.message, [REPLACE_HINT])
  } finally {
    report.close()
    await mirror.close()
  }
}

/** `flotilla backup --every`: when the next backup is due, and which failures it outlasts. The backups in the folder are its only state, so a restart neither skips nor adds one. */
import { CliError, type Context, EXIT, printable, UsageError, write } from '../cli/index.ts'
import { pause } from '../cli/retry.ts'
import { isSnapshotLost } from '../transfer/snapshot.ts'

const DAY_MS = 86_400_000
const UNITS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: DAY_MS }
const DAYS_MAX = 366
/** Below the minute for which the cluster keeps an unread snapshot, so that the next attempt can resume. */
const RETRY_MS = 30_000
/** Short pauses notice a signal, a machine that was suspended and a clock that was set. */
const LOOK_MS = 500

export interface Schedule {
  readonly everyMs: number
  /** Wall time of the newest complete backup, if there is one. */
  readonly lastMs: number | undefined
  /** Throws once a signal has come. */
  readonly interrupted: () => void
  /** Makes one backup, and answers its wall time. */
  readonly save: () => Promise<number>
}

/** In milliseconds. Throws UsageError. */
export function parseInterval(text: string): number {
  const [, number = '0', unit = ''] = /^([0-9]{1,8})([smhd])$/.exec(text) ?? []
  const everyMs = Number(number) * (UNITS_MS[unit] ?? 0)
  if (everyMs > 0 && everyMs <= DAYS_MAX * DAY_MS) return everyMs
  throw new UsageError(`--every ${JSON.stringify(text)} is no interval from 1s to ${DAYS_MAX}d, such as 30m, 6h or 1d`)
}

/** Ends only by rejecting: after a signal, or with a failure that needs a person, such as a refused token or a full disk. */
export async function runSchedule(context: Context, { everyMs, lastMs, interrupted, save }: Schedule): Promise<never> {
  const { clock, stderr } = context
  let sinceMs = lastMs ?? Number.NEGATIVE_INFINITY
  let waitMs = everyMs
  // A time in the future comes from a wrong clock, and must not put backups off.
  const leftMs = (): number => (clock.wallMs() < sinceMs ? 0 : sinceMs + waitMs - clock.wallMs())
  for (;;) {
    if (leftMs() > 0) await write(stderr, `the next backup begins at ${new Date(sinceMs + waitMs).toISOString()}\n`)
    interrupted()
    while (leftMs() > 0) {
      await pause(context, Math.min(LOOK_MS, Math.max(1, leftMs())))
      interrupted()
    }
    try {
      sinceMs = await save()
      waitMs = everyMs
    } catch (error) {
      if (!(error instanceof CliError && isTemporary(error))) throw error
      await write(stderr, `warning: the backup failed: ${printable(error.code)}: ${error.message}\n`)
      sinceMs = clock.wallMs()
      waitMs = Math.min(everyMs, RETRY_MS)
    }
  }
}

/** The cluster is away or has lost the snapshot, or another process is writing a backup into the folder. */
function isTemporary(error: CliError): boolean {
  const { exitCode, code } = error
  return (
    exitCode === EXIT.unavailable ||
    exitCode === EXIT.unknownOutcome ||
    isSnapshotLost(error) ||
    code === 'OPERATOR_CONFLICT'
  )
}

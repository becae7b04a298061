/** `flotilla backup --continuous`: its flags and output. */
import type { CopyOptions } from '../../backup/copy-run.ts'
import { onInterruption } from '../../backup/interruption.ts'
import type { Published } from '../../backup/log/log-writer.ts'
import { parseInterval } from '../../backup/schedule.ts'
import { openStorage } from '../../backup/storage/open-storage.ts'
import { type Column, csvLine, type Session, shortBytes, UsageError, write } from '../../cli/index.ts'

type Saved = Omit<Published, 'timeMs'> & { readonly time: string }

const COLUMNS = (['time', 'sequence', 'changes', 'bytes'] as const).map(
  (name): Column<Saved> => ({ name, value: (saved) => saved[name] }),
)
const INTERVAL_MS_MAX = 86_400_000

export interface ContinuousFlags {
  readonly continuous?: true
  readonly interval?: string
  readonly retain?: string
  readonly adopt?: string
}

/** Validates the flags and returns the command's work. Returns undefined without `--continuous`. */
export function continuousBackup(
  location: string,
  flags: ContinuousFlags,
  copy: Omit<CopyOptions, 'interrupted'>,
): ((session: Session) => Promise<void>) | undefined {
  if (flags.continuous === undefined) {
    for (const name of ['interval', 'retain'])
      if (name in flags) throw new UsageError(`--${name} requires --continuous`)
    return undefined
  }
  for (const name of ['every', 'keep', 'incremental'])
    if (name in flags)
      throw new UsageError(`--${name} cannot be used with --continuous, which takes --interval and --retain`)
  if ('report' in flags) throw new UsageError('--report cannot be used with --continuous, which always reports its age')
  const intervalMs = parseInterval(flags.interval ?? '10s', '--interval')
  const retainMs = parseInterval(flags.retain ?? '7d', '--retain')
  if (intervalMs > Math.min(retainMs, INTERVAL_MS_MAX))
    throw new UsageError('--interval must not exceed --retain or 1d')
  return async (session) => {
    const { runContinuousBackup } = await import('../../backup/log/continuous-backup.ts')
    const { MeasuredVolume } = await import('../../backup/storage/volume.ts')
    const repository = await openStorage(location, session.context, new MeasuredVolume(session))
    const interrupted = onInterruption(session.context, `the continuous backup to ${location} was stopped`)
    let count = 0
    const published = (point: Published): Promise<void> => report(session, point, count++ === 0)
    await runContinuousBackup(session, {
      repository,
      adopted: flags.adopt,
      copy: { ...copy, interrupted },
      intervalMs,
      retainMs,
      published,
    })
  }
}

function report(session: Session, { timeMs, ...rest }: Published, isFirst: boolean): Promise<void> {
  const saved = { time: new Date(timeMs).toISOString(), ...rest }
  if (session.format === 'csv' && !isFirst) return write(session.context.stdout, `${csvLine(saved, COLUMNS)}\n`)
  const sentence = `saved restore point ${saved.time} (${saved.changes} changes, ${shortBytes(saved.bytes)})`
  return session.print({
    document: saved,
    items: [saved],
    columns: COLUMNS,
    table: () => sentence,
    raw: `${sentence}\n`,
  })
}

/** Copies a snapshot into the files of a backup, saving a checkpoint after each file. */

import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import type { Session } from '../cli/index.ts'
import { ProgressLine } from '../cli/progress.ts'
import { pause } from '../cli/retry.ts'
import { keysInAll } from '../cli/shard-ranges.ts'
import { PageSize } from '../transfer/page-size.ts'
import { scanPages } from '../transfer/scan.ts'
import { Comparison } from './changes.ts'
import { type BackupCheckpoint, renewOwnership, writeCheckpoint } from './checkpoint.ts'
import { FILE_BYTES, FileSeries } from './file-series.ts'
import { CHANGES_PREFIX, keysOf, type Manifest } from './manifest.ts'
import { keyBytesOf } from './record-file.ts'
import { type Pace, throttleDelayMs } from './throttle.ts'

const ALIVE_EVERY_MS = 1_000

export interface BackupInProgress {
  readonly backup: string
  readonly state: BackupCheckpoint
}

export interface CopyOptions extends Pace {
  /** Throws if a stop signal was received. */
  readonly interrupted: () => void
}

/** Resumes from `state`. Rejects with CliError or UnusableBase. */
export async function copySnapshot(
  session: Session,
  { backup, state }: BackupInProgress,
  options: CopyOptions,
): Promise<Pick<Manifest, 'keys' | 'files' | 'changes'>> {
  const { context } = session
  const { snapshot, incremental } = state
  const progress = new ProgressLine(context, 'saved')
  const total = context.stderr.isTTY === true ? await keysInAll(session) : undefined
  const done = incremental ?? { keys: keysOf(state.files), last: state.files.at(-1)?.last }
  const after = done.last === undefined ? undefined : Buffer.from(done.last, 'base64')
  let aliveMs = context.clock.wallMs()
  const heartbeat = (): Promise<void> => {
    aliveMs = context.clock.wallMs()
    return renewOwnership(backup, aliveMs)
  }
  // After a mass deletion, many base files are read between two pages. Renew the snapshot and ownership meanwhile.
  const keepAlive = async (): Promise<void> => {
    options.interrupted()
    await keepSnapshot(session, snapshot)
    await heartbeat()
  }
  const comparison = incremental && new Comparison(backup, incremental.base, after, keepAlive)
  const series = new FileSeries(backup, incremental === undefined ? '' : CHANGES_PREFIX, state.files)
  let { keys } = done
  let bytes = 0
  let checkpointBytes = 0
  const startedMs = context.clock.nowMs()
  try {
    const scan = { parameters: [`snapshot=${snapshot.id}`], after: after?.toString('latin1'), pageSize: new PageSize() }
    for await (const { items, tookMs } of scanPages(session, scan)) {
      if (Math.abs(context.clock.wallMs() - aliveMs) >= ALIVE_EVERY_MS) await heartbeat()
      const lines = items.map((item) => JSON.stringify(item))
      await series.add(comparison?.changesUpTo(lines) ?? lines)
      keys += lines.length
      for (const line of lines) bytes += Buffer.byteLength(line) + 1
      await progress.show({ keys, bytes, fraction: total === undefined ? undefined : keys / total })
      const lastItem = items.at(-1)
      if (lastItem !== undefined && bytes - checkpointBytes >= FILE_BYTES) {
        const last = keyBytesOf(lastItem).toString('base64')
        const files = await series.cut()
        await heartbeat()
        await writeCheckpoint(backup, { ...state, files, incremental: incremental && { ...incremental, keys, last } })
        checkpointBytes = bytes
      }
      options.interrupted()
      const delayMs = throttleDelayMs(options, bytes, context.clock.nowMs() - startedMs, tookMs)
      if (delayMs > 0) await pause(context, delayMs)
    }
    await series.add(comparison?.rest() ?? [])
    const files = await series.cut()
    await heartbeat()
    return incremental === undefined ? { keys, files } : { keys, files: incremental.base, changes: files }
  } finally {
    await series.close()
    await progress.clear()
  }
}

/** Extends the snapshot's idle timeout by reading from it. Rejects if the snapshot is lost. */
export async function keepSnapshot(session: Session, snapshot: SnapshotDocument): Promise<void> {
  await scanPages(session, { parameters: [`snapshot=${snapshot.id}`], limit: 1 }).next()
}

/** Point-in-time snapshots for commands that read a whole range. A store restart can lose a snapshot. */
import type { Key } from '../../shard-map/index.ts'
import { bytesToLatin1 } from '../../src/base/index.ts'
import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, callData, keyOf, type Session } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { ALL_KEYS, spanOf } from './keys.ts'
import { PageSize } from './page-size.ts'
import { type ScanPage, scanPages } from './scan.ts'

export function isSnapshotLost(error: unknown): boolean {
  return error instanceof CliError && error.code === 'SNAPSHOT_LOST'
}

/** At the snapshot limit, this uses the capacity that is reserved for backups. */
export function takeBackupSnapshot(session: Session): Promise<SnapshotDocument> {
  return withRetries(session, (untilMs) => openSnapshot(session, ALL_KEYS, untilMs, true))
}

/** Returns undefined at the snapshot limit. */
export function takeSnapshot(session: Session, prefix: Uint8Array): Promise<SnapshotDocument | undefined> {
  return withRetries(session, (untilMs) =>
    openSnapshot(session, spanOf(prefix), untilMs).catch((error: unknown) => {
      if (error instanceof CliError && error.code === 'OVERLOADED' && error.reason !== 'rate-limit') return undefined
      throw error
    }),
  )
}

async function openSnapshot(
  { client }: Session,
  span: KeySpan,
  untilMs: number | undefined,
  isBackup?: true,
): Promise<SnapshotDocument> {
  const { result } = await callData(client, (data, call) => data.openSnapshot(span, call, isBackup), { untilMs })
  return result as SnapshotDocument
}

/** Ignores operational errors, because an unclosed snapshot expires. */
export async function closeSnapshot(session: Session, snapshot: SnapshotDocument | undefined): Promise<void> {
  if (snapshot === undefined) return
  try {
    await callData(session.client, (data, call) => data.closeSnapshot(snapshot.id, call))
  } catch (error) {
    if (!(error instanceof CliError)) throw error
  }
}

/**
 * Scans a snapshot. Calls `onTorn` if none is available, or if it is lost and the scan resumes on a new one. `skip`
 * receives the last key of each page, and may return a later key, after which the scan continues.
 */
export async function* snapshotPages(
  session: Session,
  prefix: Uint8Array,
  lastKey: Uint8Array | undefined,
  onTorn: () => void,
  skip?: (last: Key) => Key | undefined,
): AsyncGenerator<ScanPage> {
  let after = lastKey && bytesToLatin1(lastKey)
  for (;;) {
    const snapshot = await takeSnapshot(session, prefix)
    if (snapshot === undefined) onTorn()
    const options = { span: spanOf(prefix), snapshot: snapshot?.id, pageSize: new PageSize() }
    try {
      let skipped: Key | undefined
      do {
        skipped = undefined
        for await (const page of scanPages(session, { ...options, after })) {
          yield page
          const last = page.items.at(-1)
          if (last === undefined) continue
          skipped = skip?.(keyOf(last))
          after = skipped ?? keyOf(last)
          if (skipped !== undefined) break
        }
      } while (skipped !== undefined)
      return
    } catch (error) {
      if (!isSnapshotLost(error)) throw error
      onTorn()
    } finally {
      await closeSnapshot(session, snapshot)
    }
  }
}

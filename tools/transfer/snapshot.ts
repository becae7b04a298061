/** Point-in-time snapshots for commands that read a whole range. A store restart can lose a snapshot. */
import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import { CliError, parseAnswer, type Session } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'

export function isSnapshotLost(error: unknown): boolean {
  return error instanceof CliError && error.code === 'SNAPSHOT_LOST'
}

/** Returns undefined if a store is too old for snapshots, or, with `canDoWithout`, if the snapshot limit is reached. */
export async function takeSnapshot(
  session: Session,
  prefix: Uint8Array,
  canDoWithout: boolean,
): Promise<SnapshotDocument | undefined> {
  const range = { prefix: Buffer.from(prefix).toString('base64'), keyEncoding: 'base64' }
  try {
    return await withRetries(session, async (untilMs) => {
      const request = session.client.send({
        method: 'POST',
        path: '/snapshots',
        // An unused snapshot expires.
        isHarmless: true,
        untilMs,
        headers: { 'Content-Type': 'application/json' },
        body: Buffer.from(JSON.stringify(range), 'utf8'),
      })
      const answer = await request.catch((error: unknown) => {
        if (canDoWithout && error instanceof CliError && error.code === 'OVERLOADED') return undefined
        throw error
      })
      return answer && parseAnswer<SnapshotDocument>(answer.body.toString('utf8'))
    })
  } catch (error) {
    if (error instanceof CliError && (error.code === 'ROUTE_NOT_FOUND' || isOlder(error))) return undefined
    throw error
  }
}

function isOlder({ code, message }: CliError): boolean {
  return code === 'NOT_READY' && message.includes('older release')
}

/** Ignores operational errors, because an unclosed snapshot expires. */
export async function closeSnapshot(session: Session, snapshot: SnapshotDocument | undefined): Promise<void> {
  if (snapshot === undefined) return
  try {
    await session.client.send({ method: 'DELETE', path: `/snapshots/${snapshot.id}`, isHarmless: true })
  } catch (error) {
    if (!(error instanceof CliError)) throw error
  }
}

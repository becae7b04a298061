/**
 * `FILE.export-source` lists the ids and addresses of the cluster that an unfinished export reads, one per line. An
 * optional line has the key prefix, in the form of an address. A line without `://` is an id.
 */
import { readFile, rm } from 'node:fs/promises'
import { fileFailureCode } from '../../src/base/index.ts'
import { writePrivateFile } from '../../src/storage/files/index.ts'
import { CliError, EXIT, fileError, type Session, UsageError } from '../cli/index.ts'
import { clusterIds, clusterIdsWithRetries, sharesId } from './identity.ts'

const PREFIX_SCHEME = 'prefix://'

/** An export without the list, such as one that was redirected to its file, can resume on any cluster. */
export async function requireSameSource(session: Session, file: string, prefix: Uint8Array): Promise<void> {
  const text = await readFile(`${file}.export-source`, 'utf8').catch((error: unknown) => {
    if (fileFailureCode(error) === 'ENOENT') return ''
    throw fileError('read', `${file}.export-source`, error)
  })
  if (text === '') return
  const saved = text.split('\n')
  if (saved.some((line) => line.startsWith(PREFIX_SCHEME) && line !== prefixLine(prefix)))
    throw new UsageError(`the interrupted export to ${file} had another prefix; repeat it, or export to a new file`)
  const hasIds = saved.some((line) => !line.includes('://'))
  if (sharesId(saved, hasIds ? await clusterIdsWithRetries(session) : session.endpoints)) return
  const message = `the interrupted export to ${file} read a different cluster; nothing was exported`
  throw new CliError(
    EXIT.precondition,
    'PRECONDITION_FAILED',
    message,
    [],
    'check the endpoint, or export to a new file',
  )
}

export async function saveSource(session: Session, file: string, prefix: Uint8Array, isStale: boolean): Promise<void> {
  const lines = [...(await sourceIds(session, isStale)), ...session.endpoints, prefixLine(prefix)]
  await writePrivateFile(`${file}.export-source`, lines.join('\n'))
}

function prefixLine(prefix: Uint8Array): string {
  return PREFIX_SCHEME + Buffer.from(prefix).toString('hex')
}

export function removeSource(file: string): Promise<void> {
  return rm(`${file}.export-source`, { force: true })
}

const STALE_WAIT_MS = 2_000

/** A stale export must work without a quorum, and then knows the cluster only by its addresses. */
async function sourceIds(session: Session, isStale: boolean): Promise<readonly string[]> {
  if (!isStale) return await clusterIdsWithRetries(session)
  return await clusterIds(session, session.context.clock.nowMs() + STALE_WAIT_MS).catch((error: unknown) => {
    if (!(error instanceof CliError)) throw error
    return []
  })
}

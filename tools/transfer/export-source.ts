/** `FILE.export-source` lists the ids and addresses of the cluster that an unfinished export reads, one per line. */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { fileFailureCode } from '../../src/base/index.ts'
import { CliError, EXIT, fileError, type Session } from '../cli/index.ts'
import { checkpointIds, clusterIds, sharesId } from './identity.ts'

/** An export without the list, such as one that was redirected to its file, can resume on any cluster. */
export async function requireSameSource(session: Session, file: string): Promise<void> {
  const text = await readFile(`${file}.export-source`, 'utf8').catch((error: unknown) => {
    if (fileFailureCode(error) === 'ENOENT') return ''
    throw fileError('read', `${file}.export-source`, error)
  })
  if (text === '') return
  const saved = text.split('\n')
  const hasIds = saved.some((line) => !line.includes('://'))
  if (sharesId(saved, hasIds ? await checkpointIds(session) : session.endpoints)) return
  const message = `the interrupted export to ${file} read a different cluster; nothing was exported`
  throw new CliError(
    EXIT.precondition,
    'PRECONDITION_FAILED',
    message,
    [],
    'check the endpoint, or export to a new file',
  )
}

export async function saveSource(session: Session, file: string, isStale: boolean): Promise<void> {
  await writeFile(`${file}.export-source`, [...(await sourceIds(session, isStale)), ...session.endpoints].join('\n'))
}

export function removeSource(file: string): Promise<void> {
  return rm(`${file}.export-source`, { force: true })
}

const STALE_WAIT_MS = 2_000

/** A stale export must work without a quorum, and then knows the cluster only by its addresses. */
async function sourceIds(session: Session, isStale: boolean): Promise<readonly string[]> {
  if (!isStale) return await checkpointIds(session)
  const ids = await clusterIds(session, session.context.clock.nowMs() + STALE_WAIT_MS).catch((error: unknown) => {
    if (!(error instanceof CliError)) throw error
    return []
  })
  return ids.length > 0 ? ids : session.endpoints
}

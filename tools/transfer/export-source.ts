/** `FILE.export-source` lists the ids of the cluster that an unfinished export reads, one per line. */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { fileFailureCode } from '../../src/base/index.ts'
import { CliError, EXIT, fileError, type Session } from '../cli/index.ts'
import { checkpointIds, isReplaced } from './identity.ts'

/** An export without the list, such as one that was redirected to its file, can resume on any cluster. */
export async function requireSameSource(session: Session, file: string): Promise<void> {
  const text = await readFile(`${file}.export-source`, 'utf8').catch((error: unknown) => {
    if (fileFailureCode(error) === 'ENOENT') return ''
    throw fileError('read', `${file}.export-source`, error)
  })
  if (text === '' || !isReplaced({ ids: text.split('\n') }, { ids: await checkpointIds(session) })) return
  const message = `the interrupted export to ${file} read a different cluster; nothing was exported`
  throw new CliError(
    EXIT.precondition,
    'PRECONDITION_FAILED',
    message,
    [],
    'check the endpoint, or export to a new file',
  )
}

export async function saveSource(session: Session, file: string): Promise<void> {
  await writeFile(`${file}.export-source`, (await checkpointIds(session)).join('\n'))
}

export function removeSource(file: string): Promise<void> {
  return rm(`${file}.export-source`, { force: true })
}

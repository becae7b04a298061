/**
 * The routes name a job by its id, but after a restore two jobs can have one id, and a finished job's id can be pushed
 * again. This finds the job that an id names, by the format in `docs/internals/coordination.md`.
 */
import { type Client, Failure } from '../../api/client.ts'
import { fetchEntry } from '../../api/reads.ts'
import { compareKeys, documentBytes, percentText, utf8Bytes } from '../kv/keys.ts'

/** Where a job of each state is stored. A delayed job that is due counts as waiting. */
const PLACES = {
  waiting: /^(items|scheduled)\//,
  active: /^items\//,
  delayed: /^scheduled\//,
  dead: /^dead\//,
} as const

interface DisplayedJob {
  readonly id: string
  readonly state: keyof typeof PLACES
  readonly value: string
  readonly encoding: string
}

/** Rejects with Failure if the id names a job with another value or in another place. A missing job passes. */
export async function checkIdentity(client: Client, queue: string, job: DisplayedJob): Promise<void> {
  const read = (relativeKey: string) => fetchEntry(client, percentText(utf8Bytes(`${queue}/${relativeKey}`)))
  const indexed = (await read(`ids/${encodeURIComponent(job.id)}`))?.value
  const implied = /^(\d{1,16})-/.exec(job.id)?.[1]?.padStart(16, '0')
  for (const key of [indexed, implied && `items/${implied}`]) {
    const stored = key === undefined ? undefined : await read(key)
    if (key === undefined || stored === undefined) continue
    const [found, displayed] = [
      documentBytes(stored.value ?? '', stored.encoding),
      documentBytes(job.value, job.encoding),
    ]
    const isActive = key.startsWith('items/') && (await read(key.replace('items/', 'taken/'))) !== undefined
    const hasState = PLACES[job.state].test(key) && isActive === (job.state === 'active')
    if (hasState && compareKeys(found, displayed) === 0) return
    throw new Failure(
      'the job has changed its state, or its id now names another job',
      'PRECONDITION_FAILED',
      412,
      'Nothing was changed. Close this dialog and look at the job again. If a restore left two jobs with this id, delete the unwanted one under Raw keys.',
    )
  }
}

/** Reads data, falling back to a stale read if no leader responds, so that keys can be inspected during an outage. */
import { asFailure, type Client, type Failure } from './client.ts'
import type { Entry } from './shapes.ts'

/** Why a stale read was needed, and its maximum age if the replica knows it. */
export interface Staleness {
  readonly failure: Failure
  readonly seconds: number | undefined
}

/** Longer than an election, but short enough for interactive use. */
const LEADER_MS = 1_500
/** Reported by a replica that has had no leader since it started. */
const STALE_MS_UNKNOWN = Number.MAX_SAFE_INTEGER

/** Returns a response with an unread body. */
export async function readData(
  client: Client,
  path: string,
  accept = 'application/json',
): Promise<{ readonly answer: Response; readonly old: Staleness | undefined }> {
  const headers = { Accept: accept }
  try {
    const answer = await client.send(path, { headers: { ...headers, 'Flotilla-Timeout-Ms': String(LEADER_MS) } })
    return { answer, old: undefined }
  } catch (error) {
    const failure = asFailure(error)
    if (failure.status !== 503 && failure.status !== 504) throw failure
    const stalePath = `${path}${path.includes('?') ? '&' : '?'}consistency=stale`
    // If the stale read also fails, the original error is more informative.
    const answer = await client.send(stalePath, { headers }).catch(() => Promise.reject(failure))
    const staleMs = Number(answer.headers.get('Flotilla-Staleness-Ms') ?? STALE_MS_UNKNOWN)
    return { answer, old: { failure, seconds: staleMs < STALE_MS_UNKNOWN ? staleMs / 1000 : undefined } }
  }
}

/** Reads one percent-encoded key, never stale. Absence is common, and a browser would log each 404 of a get as an error. */
export async function fetchEntry(client: Client, key: string): Promise<Entry | undefined> {
  return (await client.json<{ readonly items: readonly Entry[] }>(`kv?start=${key}&end=${key}%00`)).items[0]
}

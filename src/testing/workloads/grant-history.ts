/** Checks the deliveries of a queue and the grants of a lock. */

export interface Grant {
  /** A job's value, or the lock's key. */
  readonly subject: string
  /** The job's attempt, or the fencing token. */
  readonly order: number
  /** For a job: when its take was called. */
  readonly takenMs?: number
  readonly receivedMs: number
  /** The holder may rely on the grant until then: the end of its lease, or the start of its release. */
  untilMs: number
  /** Whether the holder has completed the job. */
  completion: 'none' | 'unknown' | 'done'
}

type Call = Readonly<Record<'calledMs' | 'returnedMs', number>>

export interface GrantHistory {
  readonly pushes: Map<string, 'none' | 'unknown' | 'done'>
  readonly grants: Grant[]
  /** The pauses that succeeded, and all attempts to resume. One with an unknown outcome never returns. */
  readonly pauses: Call[]
  readonly resumes: Call[]
}

/** Returns the violations. `stored` has the values of the remaining jobs. */
export function checkGrants({ pushes, grants, pauses, resumes }: GrantHistory, stored: readonly string[]): string[] {
  const violations: string[] = []
  const newest = new Map<string, Grant>()
  for (const grant of [...grants].sort((one, other) => one.order - other.order)) {
    const { subject, order, receivedMs } = grant
    const earlier = newest.get(subject)
    newest.set(subject, grant)
    if (earlier === undefined) continue
    if (earlier.order === order) violations.push(`grant ${order} of ${subject} was made twice`)
    if (earlier.completion === 'done') violations.push(`${subject} was delivered after it was done`)
    if (receivedMs < earlier.untilMs) violations.push(`${subject} had two holders at ${receivedMs} ms`)
  }
  for (const [job, outcome] of pushes) {
    const copies = stored.filter((value) => value === job).length
    const { completion = 'none' } = newest.get(job) ?? {}
    if (outcome === 'none' && (copies > 0 || newest.has(job)))
      violations.push(`${job} exists, although its push had the outcome none`)
    if (copies > (completion === 'done' ? 0 : 1)) violations.push(`${job} has a surplus copy`)
    if (copies === 0 && completion === 'none' && (outcome === 'done' || newest.has(job)))
      violations.push(`${job} was lost`)
  }
  for (const pause of pauses) {
    const endMs = Math.min(
      ...resumes.filter(({ returnedMs }) => returnedMs >= pause.calledMs).map(({ calledMs }) => calledMs),
    )
    for (const { subject, takenMs = Number.NEGATIVE_INFINITY, receivedMs } of grants)
      if (takenMs >= pause.returnedMs && receivedMs <= endMs && takenMs < receivedMs)
        violations.push(`${subject} was delivered at ${receivedMs} ms, while the queue was paused`)
  }
  return violations
}

/**
 * The model of an election's sequence diagram, with a lane per store, arrows for messages and marks for events. It is
 * separate from rendering so that it can be tested.
 */
import type { Call, EventRow } from '../../api/shapes.ts'

export interface Arrow {
  readonly kind: 'ask' | 'answer'
  readonly from: string
  readonly to: string
  readonly startMs: number
  readonly endMs: number
  readonly label: string
  readonly isLost: boolean
}

export interface Mark {
  readonly store: string
  readonly atMs: number
  readonly label: string
  readonly tone: 'plain' | 'good' | 'bad'
}

export interface Sequence {
  readonly lanes: readonly string[]
  readonly arrows: readonly Arrow[]
  readonly marks: readonly Mark[]
  readonly fromMs: number
  readonly toMs: number
}

const VOTES: ReadonlySet<string> = new Set(['RequestVote', 'PreVote', 'TimeoutNow'])
const TONES: Readonly<Record<string, Mark['tone']>> = {
  election_won: 'good',
  election_lost: 'bad',
  leader_lost: 'bad',
  quorum_lost: 'bad',
}
/** Events and messages of the previous term that can trigger an election. */
const CAUSES: ReadonlySet<string> = new Set([
  'PreVote',
  'TimeoutNow',
  'pre_vote_started',
  'election_handed_over',
  'leader_lost',
  'leadership_lost',
  'quorum_lost',
])
/** How long before the term's first record a trigger may have occurred. */
const CAUSE_MS_MAX = 3_000
/** Longer than any election, including retries. */
const ELECTION_MS_MAX = 10_000

/** Every store in `stores` gets a lane. Returns undefined if there are no records of the term. */
export function sequenceOf(
  term: number,
  events: readonly EventRow[],
  calls: readonly Call[],
  stores: readonly string[],
): Sequence | undefined {
  const ofTerm = [...events, ...calls.filter(({ type }) => VOTES.has(type))].filter((row) => row.term === term)
  const times = ofTerm.map(({ ts }) => Date.parse(ts))
  if (times.length === 0) return undefined
  const first = Math.min(...times)
  const belongs = (row: EventRow | Call): boolean => {
    const passedMs = Date.parse(row.ts) - first
    if (row.term === term) return passedMs <= ELECTION_MS_MAX
    return row.term === term - 1 && CAUSES.has(row.type) && passedMs <= 0 && passedMs >= -CAUSE_MS_MAX
  }
  const marks = events.filter(belongs).map(markOf)
  const arrows = calls.filter((call) => VOTES.has(call.type) && belongs(call)).flatMap(arrowsOf)
  const all = [...marks.map(({ atMs }) => atMs), ...arrows.flatMap(({ startMs, endMs }) => [startMs, endMs])]
  const named = [...marks.map(({ store }) => store), ...arrows.flatMap(({ from, to }) => [from, to])]
  return {
    lanes: [...new Set([...stores, ...named])].sort(),
    arrows: arrows.sort((a, b) => a.startMs - b.startMs),
    marks: marks.sort((a, b) => a.atMs - b.atMs),
    fromMs: Math.min(...all),
    toMs: Math.max(...all),
  }
}

function markOf(event: EventRow): Mark {
  const detail = event.peer === undefined ? '' : ` ${event.peer}`
  return {
    store: event.store,
    atMs: Date.parse(event.ts),
    label: `${event.type.replaceAll('_', ' ')}${detail}`,
    tone: TONES[event.type] ?? 'plain',
  }
}

/** Only the round-trip time is known, so each direction is drawn as half of it. */
function arrowsOf(call: Call): Arrow[] {
  const startMs = Date.parse(call.ts)
  const { from, to, type, term, latencyMs, error } = call
  const request: Arrow = {
    kind: 'ask',
    from,
    to,
    startMs,
    endMs: startMs + (latencyMs ?? 0) / 2,
    label: `${type}, term ${term}`,
    isLost: error !== null,
  }
  if (latencyMs === null || error !== null) return [request]
  const label = latencyMs < 1 ? `${latencyMs.toFixed(2)} ms` : `${latencyMs.toFixed(1)} ms`
  return [
    request,
    { kind: 'answer', from: to, to: from, startMs: request.endMs, endMs: startMs + latencyMs, label, isLost: false },
  ]
}

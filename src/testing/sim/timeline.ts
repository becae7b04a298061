/**
 * The discrete-event queue, ordered by virtual time and sequence number. Each executed event is added to the trace
 * hash, which verifies determinism. The caller of `step` must drain microtasks between events (`turns.ts`).
 */

/** Determines the order of deferred events when a process resumes. */
export type EventKind = 'arrival' | 'soon' | 'timer' | 'world'

const KIND_CODES = { arrival: 1, soon: 2, timer: 3, world: 4 } as const satisfies Record<EventKind, number>

/** The process that an event belongs to. */
export interface EventOwner {
  /** A sequence number, included in the trace hash. */
  readonly number: number
  readonly isAlive: boolean
  readonly pausedUntilUs: number
  /** Queues the event until the process resumes. */
  defer(event: ScheduledEvent): void
}

export class ScheduledEvent {
  timeUs: number
  sequence: number
  readonly kind: EventKind
  readonly owner: EventOwner | undefined
  /** Distinguishes events of one kind in the trace hash. */
  readonly detail: number
  run: (() => void) | undefined

  constructor(
    timeUs: number,
    sequence: number,
    kind: EventKind,
    owner: EventOwner | undefined,
    detail: number,
    run: () => void,
  ) {
    this.timeUs = timeUs
    this.sequence = sequence
    this.kind = kind
    this.owner = owner
    this.detail = detail
    this.run = run
  }

  cancel(): void {
    this.run = undefined
  }
}

export interface TimelineHooks {
  /** The event and all promises it settled have run. */
  afterEvent(owner: EventOwner | undefined): void
  /** An event threw. */
  onError(owner: EventOwner | undefined, error: unknown): void
}

export class Timeline {
  readonly hash = new TraceHash()
  /** Events that ran. */
  events = 0
  readonly #heap: ScheduledEvent[] = []
  readonly #hooks: TimelineHooks
  #nowUs = 0
  #sequence = 0
  #current: EventOwner | undefined
  #isStarted = false

  constructor(hooks: TimelineHooks) {
    this.#hooks = hooks
  }

  /** Whole microseconds since the start. */
  get nowUs(): number {
    return this.#nowUs
  }

  /** The owner of the current or last event, to which unhandled rejections are attributed. */
  get current(): EventOwner | undefined {
    return this.#current
  }

  /** `delayUs` is rounded up to a whole number and is at least 0. */
  schedule(
    delayUs: number,
    kind: EventKind,
    owner: EventOwner | undefined,
    run: () => void,
    detail = 0,
  ): ScheduledEvent {
    const event = new ScheduledEvent(
      this.#nowUs + Math.max(0, Math.ceil(delayUs)),
      this.#sequence++,
      kind,
      owner,
      detail,
      run,
    )
    push(this.#heap, event)
    return event
  }

  /** Requeues a deferred event. */
  reschedule(event: ScheduledEvent, delayUs: number): void {
    event.timeUs = this.#nowUs + delayUs
    event.sequence = this.#sequence++
    push(this.#heap, event)
  }

  /** Runs the next event; false when there is none. */
  step(): boolean {
    if (this.#isStarted) this.#hooks.afterEvent(this.#current)
    this.#isStarted = true
    for (;;) {
      const event = pop(this.#heap)
      if (event === undefined) return false
      const { run, owner } = event
      if (run === undefined || owner?.isAlive === false) continue
      this.#nowUs = event.timeUs
      if (owner !== undefined && owner.pausedUntilUs > this.#nowUs) {
        owner.defer(event)
        continue
      }
      this.#current = owner
      this.events++
      const { hash } = this
      hash.add(event.timeUs)
      hash.add((owner?.number ?? 0) * 8 + KIND_CODES[event.kind])
      if (event.detail !== 0) hash.add(event.detail)
      try {
        run()
      } catch (error) {
        // An uncaught exception kills the process. The hook decides whether that fails the run.
        this.#hooks.onError(owner, error)
      }
      return true
    }
  }
}

function isBefore(one: ScheduledEvent, other: ScheduledEvent): boolean {
  return one.timeUs < other.timeUs || (one.timeUs === other.timeUs && one.sequence < other.sequence)
}

function push(heap: ScheduledEvent[], event: ScheduledEvent): void {
  let at = heap.length
  heap.push(event)
  while (at > 0) {
    const parentAt = (at - 1) >> 1
    const parent = heap[parentAt] as ScheduledEvent
    if (!isBefore(event, parent)) break
    heap[at] = parent
    at = parentAt
  }
  heap[at] = event
}

function pop(heap: ScheduledEvent[]): ScheduledEvent | undefined {
  const first = heap[0]
  const last = heap.pop()
  if (first === undefined || last === undefined || first === last) return first
  const { length } = heap
  let at = 0
  for (;;) {
    let childAt = 2 * at + 1
    if (childAt >= length) break
    const right = heap[childAt + 1]
    let child = heap[childAt] as ScheduledEvent
    if (right !== undefined && isBefore(right, child)) {
      child = right
      childAt++
    }
    if (!isBefore(child, last)) break
    heap[at] = child
    at = childAt
  }
  heap[at] = last
  return first
}

/** A non-cryptographic 64-bit fingerprint of a run, made of two multiplicative hashes. */
class TraceHash {
  #low = 0x811c9dc5
  #high = 0x9e3779b9

  /** Any whole number below 2^53. */
  add(value: number): void {
    this.#mix(value | 0)
    if (value > 0xffffffff) this.#mix(Math.floor(value / 2 ** 32))
  }

  get text(): string {
    return `${(this.#high >>> 0).toString(16).padStart(8, '0')}${(this.#low >>> 0).toString(16).padStart(8, '0')}`
  }

  #mix(bits: number): void {
    this.#low = Math.imul(this.#low ^ bits, 0x01000193)
    this.#low ^= this.#low >>> 15
    this.#high = Math.imul((this.#high ^ bits) + 0x7f4a7c15, 0x85ebca6b)
    this.#high ^= this.#high >>> 13
  }
}

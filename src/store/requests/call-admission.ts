/** Bounds the bytes of the client requests that a store holds, across all shards and callers. */
import { LIMITS, type MemoryBudget } from '../../base/index.ts'
import { type Call, type CallObserver, respondWithError } from '../replica/call.ts'
import { deferredForMemory } from '../replica/errors.ts'

/** Requests up to this size are always admitted, so that renewals and lock resolution never wait for other traffic. */
const EXEMPT_BYTES = 1024
/** Small requests may exceed the limit by this factor. */
const HEADROOM_FACTOR = 2

export class CallAdmission implements CallObserver {
  readonly #memory: MemoryBudget
  readonly #observer: CallObserver

  /** `observer` is notified of the response to each admitted call. */
  constructor(memory: MemoryBudget, observer: CallObserver) {
    this.#memory = memory
    this.#observer = observer
  }

  /** Charges the call until its response. Rejects it and returns false if it does not fit. */
  admit(call: Call): boolean {
    const { calls } = this.#memory
    const bytes = sizeOf(call)
    if (bytes <= EXEMPT_BYTES) {
      call.observer = this.#observer
      return true
    }
    if (calls.usedBytes >= calls.limitBytes * (bytes <= LIMITS.smallRequestBytes ? HEADROOM_FACTOR : 1)) {
      this.#memory.deferrals++
      respondWithError(call, deferredForMemory(bytes))
      return false
    }
    calls.usedBytes += bytes
    call.observer = this
    return true
  }

  onResponse(call: Call): void {
    call.observer = undefined
    this.#memory.calls.usedBytes -= sizeOf(call)
    this.#observer.onResponse(call)
  }
}

/** The executor limits its own queues, and all other requests are small or come from the cluster itself. */
function sizeOf({ request, wireBytes = 0 }: Call): number {
  if (request.kind === 'write') return request.command.length
  return request.kind === 'get' || request.kind === 'read-view' ? wireBytes : 0
}

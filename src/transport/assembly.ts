/**
 * Reassembles fragmented messages. A stream is ordered and never interleaves fragments, so it has at most one assembly.
 * A budget shared by all streams bounds the memory used.
 */
import { LIMITS } from '../base/index.ts'
import { TRANSPORT_LIMITS } from './limits.ts'

/** The bytes held by all assemblies of a transport, and the number of dropped messages. */
export class AssemblyBudget {
  bytes = 0
  dropped = 0
}

export class Assembly {
  readonly #budget: AssemblyBudget
  #whole = 0
  #id = 0
  #timeoutMs = 0
  #filled = 0
  #body: Uint8Array | undefined
  #touchedMs = 0

  constructor(budget: AssemblyBudget) {
    this.#budget = budget
  }

  get isActive(): boolean {
    return this.#body !== undefined
  }

  /** The kind of the current or just completed message. */
  get whole(): number {
    return this.#whole
  }

  get id(): number {
    return this.#id
  }

  get timeoutMs(): number {
    return this.#timeoutMs
  }

  /** Starts a message of `size` bytes. An incomplete message is dropped, because its last fragment was lost. */
  begin(whole: number, id: number, timeoutMs: number, size: number, chunk: Uint8Array, nowMs: number): void {
    this.drop()
    const fits = size <= LIMITS.messageBytesMax && this.#budget.bytes + size <= TRANSPORT_LIMITS.assemblyBytesMax
    if (!fits || chunk.length === 0 || chunk.length >= size) {
      this.#budget.dropped++
      return
    }
    this.#budget.bytes += size
    this.#whole = whole
    this.#id = id
    this.#timeoutMs = timeoutMs
    this.#body = new Uint8Array(size)
    this.#body.set(chunk)
    this.#filled = chunk.length
    this.#touchedMs = nowMs
  }

  /** Adds a fragment and returns the body once it is complete. A fragment out of sequence drops the message. */
  add(whole: number, id: number, offset: number, chunk: Uint8Array, nowMs: number): Uint8Array | undefined {
    const body = this.#body
    // The first fragment was lost, or the message was already dropped and counted.
    if (body === undefined) return undefined
    const continues = whole === this.#whole && id === this.#id && offset === this.#filled && chunk.length > 0
    if (!continues || offset + chunk.length > body.length) {
      this.drop()
      return undefined
    }
    body.set(chunk, offset)
    this.#filled += chunk.length
    this.#touchedMs = nowMs
    if (this.#filled < body.length) return undefined
    this.#release(body)
    return body
  }

  isStale(nowMs: number): boolean {
    return this.#body !== undefined && nowMs - this.#touchedMs > TRANSPORT_LIMITS.assemblyStaleMs
  }

  /** Drops the incomplete message. */
  drop(): void {
    if (this.#body === undefined) return
    this.#release(this.#body)
    this.#budget.dropped++
  }

  #release(body: Uint8Array): void {
    this.#budget.bytes -= body.length
    this.#body = undefined
  }
}

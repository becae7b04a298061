/** Recently served or abandoned requests, so that a delayed copy of a poll receives no grant that nobody would release. */
import type { Poll } from './resource.ts'

/** Between one and two generations are kept. A forgotten request can only cause a grant that expires unused. */
const GENERATION_SIZE = 20_000

export class FinishedRequests {
  #current = new Map<string, number>()
  #previous = new Map<string, number>()

  /** `id` is a request, whose polls up to `sequence` are finished, or a grant. */
  add(id: string, sequence: number): void {
    if (this.#current.size >= GENERATION_SIZE) {
      this.#previous = this.#current
      this.#current = new Map()
    }
    this.#current.set(id, sequence)
  }

  includes({ request, grant, sequence = 0 }: Poll): boolean {
    return sequence <= this.#sequenceOf(request) || sequence <= this.#sequenceOf(grant)
  }

  #sequenceOf(id: string): number {
    return this.#current.get(id) ?? this.#previous.get(id) ?? -1
  }
}

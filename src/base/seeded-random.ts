import type { Random } from './clock.ts'
import { fnv1a } from './fnv.ts'

/**
 * A deterministic generator for simulations, workloads and tests (sfc32, by Chris Doty-Humphrey). Named streams are
 * independent, so an extra draw in one component does not affect the others. A seed and name produce the same sequence
 * on every platform.
 */
export class SeededRandom implements Random {
  #a: number
  #b: number
  #c: number
  #counter = 1

  constructor(seed: number, stream = '') {
    this.#a = Math.floor(seed / 2 ** 32) | 0
    this.#b = seed | 0
    this.#c = fnv1a(stream) | 0
    for (let i = 0; i < 12; i++) this.bits()
  }

  /** Returns an integer in [0, 2^32). */
  bits(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0
    this.#counter = (this.#counter + 1) | 0
    this.#a = this.#b ^ (this.#b >>> 9)
    this.#b = (this.#c + (this.#c << 3)) | 0
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0
    return sum >>> 0
  }

  /** Returns a number in [0, 1), with 32 bits of resolution. */
  unit(): number {
    return this.bits() / 2 ** 32
  }

  below(bound: number): number {
    return Math.floor((this.bits() / 2 ** 32) * bound)
  }

  /** Returns an integer in [min, max]. */
  between(min: number, max: number): number {
    return min + this.below(max - min + 1)
  }

  chance(perMille: number): boolean {
    return perMille > 0 && this.below(1000) < perMille
  }

  /** Returns undefined only for an empty list. */
  pick<T>(values: readonly T[]): T | undefined {
    return values[this.below(values.length)]
  }

  /** Keeps each value with the given probability, preserving order. */
  sample<T>(values: readonly T[], perMille: number): T[] {
    return values.filter(() => this.chance(perMille))
  }

  shuffled<T>(values: readonly T[]): T[] {
    const left = [...values]
    return values.map(() => left.splice(this.below(left.length), 1)[0] as T)
  }

  /** Creates an independent generator. */
  fork(): SeededRandom {
    return new SeededRandom(this.bits())
  }
}

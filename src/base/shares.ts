/**
 * Divides a limit among access tokens by a dynamic threshold, as in the shared buffer of a network switch: a token may
 * hold a fixed fraction of the capacity that the others leave. No token can exhaust the limit, idle ones reserve
 * nothing, and busy ones converge to equal shares as they release and acquire.
 */

export const SHARE_FRACTION = 0.8

/** The use of one limit, by token name. `undefined` stands for all callers without a token. */
export class Shares {
  readonly #held = new Map<string, number>()
  #heldWithoutToken = 0
  #total = 0

  get total(): number {
    return this.#total
  }

  heldBy(tokenName: string | undefined): number {
    return tokenName === undefined ? this.#heldWithoutToken : (this.#held.get(tokenName) ?? 0)
  }

  /** The unused part of the token's share. Negative if the share is exceeded. */
  remaining(tokenName: string | undefined, limit: number): number {
    const held = this.heldBy(tokenName)
    return SHARE_FRACTION * (limit - (this.#total - held)) - held
  }

  /** Whether the caller may acquire more. Without a token, it may use the whole limit. */
  admits(tokenName: string | undefined, limit: number): boolean {
    return tokenName === undefined ? this.#total < limit : this.remaining(tokenName, limit) > 0
  }

  /** A negative amount releases. */
  add(tokenName: string | undefined, amount: number): void {
    const held = this.heldBy(tokenName) + amount
    this.#total += amount
    if (tokenName === undefined) this.#heldWithoutToken = held
    else if (held === 0) this.#held.delete(tokenName)
    else this.#held.set(tokenName, held)
  }

  /** The error message for a caller that is not admitted. */
  describe(limit: number, resource: string): string {
    return `${this.#total < limit ? "the token's share of the" : 'the'} limit of ${limit} ${resource} is in use`
  }
}

/**
 * A set with constant-time insertion, deletion and access by position, so that schedulers can sample large sets. The
 * order is arbitrary but deterministic for a given sequence of calls.
 */
export class IndexedSet<T> {
  readonly #members: T[] = []
  readonly #positions = new Map<T, number>()

  get size(): number {
    return this.#members.length
  }

  has(member: T): boolean {
    return this.#positions.has(member)
  }

  add(member: T): void {
    if (this.#positions.has(member)) return
    this.#positions.set(member, this.#members.length)
    this.#members.push(member)
  }

  delete(member: T): void {
    const index = this.#positions.get(member)
    if (index === undefined) return
    this.#positions.delete(member)
    const last = this.#members.pop() as T
    if (last === member) return
    this.#members[index] = last
    this.#positions.set(last, index)
  }

  /**
   * Yields up to `max` members. The window rotates with `turn`, so that all members are eventually visited. The set
   * must not change during iteration.
   */
  *some(max: number, turn: number): Generator<T> {
    const size = this.#members.length
    let index = this.#start(max, turn)
    for (let seen = 0; seen < max && seen < size; seen++) {
      yield this.#members[index] as T
      index = index + 1 === size ? 0 : index + 1
    }
  }

  /** Like `some`, but without an allocation per member. */
  visitSome(max: number, turn: number, visit: (member: T) => void): void {
    const size = this.#members.length
    let index = this.#start(max, turn)
    for (let seen = 0; seen < max && seen < size; seen++) {
      visit(this.#members[index] as T)
      index = index + 1 === size ? 0 : index + 1
    }
  }

  /** Consecutive turns get adjacent windows. */
  #start(max: number, turn: number): number {
    const size = this.#members.length
    return size <= max ? 0 : (turn * max) % size
  }

  [Symbol.iterator](): IterableIterator<T> {
    return this.#members[Symbol.iterator]()
  }
}

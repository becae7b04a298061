/**
 * Makes a range of the target the same as the source, part by part in key order: both sides are read, and only what differs is written or deleted. So no key that the target should have is missing for a moment, whatever was
 * there before. What changes in the parts that are done is the mirror's to follow; what lies ahead will be read.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { differences, type Entry, isUserKey, keyOf, type Write } from '../keys.ts'
import { PageSize } from '../page-size.ts'

interface Part {
  /** Of the source. */
  readonly wanted: readonly Entry[]
  readonly there: readonly Entry[]
  readonly end: Key | undefined
}

export interface CopyingOptions {
  readonly source: ClusterConnection
  readonly target: ClusterConnection
  readonly span: KeySpan
  /** The keys from there on are about to be read: what is known to have changed among them may be forgotten. */
  readonly reads: (from: Key) => void
  readonly write: (writes: readonly Write[]) => Promise<void>
}

export class Copying {
  readonly #options: CopyingOptions
  readonly #size = new PageSize()
  #reached: Key
  #next: Promise<Part> | undefined
  #isDone = false

  /** `from`: everything before it is copied; undefined: everything is. */
  constructor(options: CopyingOptions, from: Key | undefined) {
    this.#options = options
    this.#reached = from ?? options.span.start
    this.#isDone = from === undefined
  }

  /** Keys below this are as in the source, but for what has changed since; undefined: all. */
  get reached(): Key | undefined {
    return this.#isDone ? undefined : this.#reached
  }

  /** Copies one part, while the next one is read. Answers the keys of the source in it, and how many writes it took. */
  async step(): Promise<{ readonly entries: readonly Entry[]; readonly written: number }> {
    const { write, span } = this.#options
    const { wanted, there, end } = await (this.#next ?? this.#read(this.#reached))
    const isLast = end === span.end
    this.#next = isLast || end === undefined ? undefined : this.#read(end)
    // Who awaits it hears of what went wrong.
    this.#next?.catch(() => {})
    const writes = differences(wanted, there)
    if (writes.length > 0) await write(writes)
    if (isLast) this.#isDone = true
    else this.#reached = end ?? this.#reached
    return { entries: wanted, written: writes.length }
  }

  async #read(start: Key): Promise<Part> {
    const { source, target, span, reads } = this.#options
    reads(start)
    const rest = { start, end: span.end }
    const { keys } = this.#size
    const [wanted, there] = await Promise.all([source.page(rest, false, keys), target.page(rest, false, keys)])
    this.#size.learn(wanted.items)
    const end = earlier(wanted.end, there.end)
    return { wanted: within(wanted.items, end), there: within(there.items, end), end }
  }
}

/** Where one side has more keys than the other, the part ends where one page does. */
function earlier(one: Key | undefined, other: Key | undefined): Key | undefined {
  if (one === undefined || other === undefined) return one ?? other
  return one < other ? one : other
}

function within(items: readonly Entry[], end: Key | undefined): readonly Entry[] {
  return items.filter((item) => {
    const key = keyOf(item)
    return isUserKey(key) && (end === undefined || key < end)
  })
}

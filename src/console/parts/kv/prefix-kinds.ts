/** Finds out which prefixes are collections, partitions or queues, so that the Data page can list and mark them. */
import { asFailure, type Client, type Failure } from '../../api/client.ts'
import type { Context } from '../../app/page.ts'
import { mayList } from '../../app/rights.ts'
import { utf8Bytes } from './keys.ts'
import { fetchCollection, isQueue } from './owner.ts'

export type Structure = 'collection' | 'partition' | 'queue'

export interface Identity {
  readonly structures: readonly Structure[]
  /** False until both questions about the prefix have been answered. */
  readonly isKnown: boolean
}

/** Only a prefix of the form `NAME/` can be more than raw keys. */
export function isNamed(prefix: string): boolean {
  return /[^/]\/$/.test(prefix)
}

export async function identify(client: Client, prefix: string): Promise<Identity> {
  const name = utf8Bytes(prefix.slice(0, -1))
  const answers: (Structure | undefined | Failure)[] = await Promise.all([
    fetchCollection(client, name).then(
      (found) => found && (found.partition === undefined ? 'collection' : 'partition'),
      asFailure,
    ),
    isQueue(client, name).then((exists) => (exists ? 'queue' : undefined), asFailure),
  ])
  return {
    structures: answers.filter((answer) => typeof answer === 'string'),
    isKnown: answers.every((answer) => typeof answer !== 'object' || [400, 403, 413].includes(answer.status)),
  }
}

/** The structures at the prefixes that a page offers. Each prefix is asked about once, and one at a time. */
export class PrefixMarks {
  readonly #context: Context
  readonly #offered: () => readonly string[]
  readonly #known = new Map<string, readonly Structure[]>()
  #isRunning = false
  #isClosed = false

  constructor(context: Context, offered: () => readonly string[]) {
    this.#context = context
    this.#offered = offered
  }

  of(prefix: string): readonly Structure[] {
    return this.#known.get(prefix) ?? []
  }

  close(): void {
    this.#isClosed = true
  }

  /** Ends at the first failure, and continues there when it is called again. */
  async refresh(): Promise<void> {
    if (this.#isRunning) return
    this.#isRunning = true
    for (let prefix = this.#next(); prefix !== undefined; prefix = this.#next()) {
      const { structures, isKnown } = await identify(this.#context.client, prefix)
      if (!isKnown) break
      this.#known.set(prefix, structures)
      if (structures.length > 0) this.#context.redraw()
    }
    this.#isRunning = false
  }

  #next(): string | undefined {
    const isOpen = (prefix: string) =>
      isNamed(prefix) && !this.#known.has(prefix) && mayList(this.#context.access, prefix)
    return this.#isClosed ? undefined : this.#offered().find(isOpen)
  }
}

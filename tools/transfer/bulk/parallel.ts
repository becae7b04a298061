/** Runs the ranges of a bulk operation in parallel, each lane over its own connection. */
import { type HttpClient, parseWhole, type Session } from '../../cli/index.ts'

export const CONCURRENCY_DEFAULT = '4'
const CONCURRENCY_MAX = 16

export function parseConcurrency(text: string): number {
  return parseWhole('--concurrency', text, 1, CONCURRENCY_MAX)
}

export interface Lane {
  readonly client: HttpClient
  /** Throws once another lane has failed. */
  readonly check: () => void
}

/** Starts the items in order. Rejects with the first error, but only after all lanes have stopped. */
export async function inParallel<Item>(
  session: Session,
  items: readonly Item[],
  concurrency: number,
  work: (item: Item, lane: Lane, index: number) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = []
  const check = (): void => {
    if (errors.length > 0) throw errors[0]
  }
  const queue = items.entries()
  const runLane = async (_: unknown, lane: number): Promise<void> => {
    const client = session.laneClient(lane)
    try {
      for (const [index, item] of queue) {
        check()
        await work(item, { client, check }, index)
      }
    } catch (error) {
      errors.push(error)
    } finally {
      client.close()
    }
  }
  await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, runLane))
  check()
}

/** Returns a function whose calls of `work` never overlap. After a failure, all later calls reject too. */
export function serialised(work: () => Promise<unknown>): () => Promise<unknown> {
  let last: Promise<unknown> = Promise.resolve()
  return () => {
    last = last.then(work)
    return last
  }
}

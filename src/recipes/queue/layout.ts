/** The keys of a queue, as a client writes them. */
import type { ClientWorld } from '../../client/index.ts'
import { padded, QueueLayout } from '../../protocol/coordination/index.ts'

export class Layout extends QueueLayout {
  #sequence = 0

  /**
   * Returns a new, unique key in `scheduled/`. Without a delay its due time is 0, so that no clock can postpone it. Keys
   * with the same due time sort in the order of the calls.
   */
  newScheduledKey({ clock, random }: ClientWorld, dueMs: number): string {
    const nonce = random.below(2 ** 32).toString(36) + random.below(2 ** 32).toString(36)
    const unique = `${padded(Math.floor(clock.wallMs()))}-${padded(this.#sequence++)}-${nonce}`
    return this.scheduledKey(dueMs, unique, { id: undefined, attempts: 0 })
  }
}

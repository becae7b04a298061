/** The machine module of the soak test. */
import { defineMachine } from '../../../../src/client/index.ts'

export const sequence = defineMachine({
  name: 'sequence',
  async apply(tx, key) {
    const numbers = tx.json<number>()
    const next = ((await numbers.get(key)) ?? 0) + 1
    numbers.put(key, next)
    return next
  },
})

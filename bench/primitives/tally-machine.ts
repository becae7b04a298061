/** The benchmark's state machine: a read-modify-write of one key. The stores load this module. */
import { defineMachine } from '../../src/index.ts'

export const tally = defineMachine({
  name: 'tally',
  async apply(tx, key, amount: number) {
    const numbers = tx.json<number>()
    numbers.put(key, ((await numbers.get(key)) ?? 0) + amount)
  },
})

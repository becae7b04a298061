/** What `commit-steps.test.ts` and its coordinator agree on: the steps of a commit over three shards, and the keys of each transaction. */

export const STEPS = ['first prepare', 'last prepare', 'decide', 'first finish', 'last finish'] as const
export type Step = (typeof STEPS)[number]

/** Where the shards of the two parts begin. The home shard lies before them. */
export const FIRST_PART = 'p'
export const LAST_PART = 'q'

interface Keys {
  readonly home: string
  /** The home key, one below it in the same shard, and one in each part. */
  readonly written: readonly string[]
  /** Only compared, so it gets a read lock. */
  readonly read: string
}

export function keysOf(round: string, step: Step): Keys {
  const key = (prefix: string): string => `${prefix}-${round}-${STEPS.indexOf(step)}`
  return { home: key('h'), written: ['h', 'a', FIRST_PART, LAST_PART].map(key), read: key('r') }
}

/**
 * What one store may ask another to remember, for people: through whichever gateway they ask, they are shown the whole cluster. Questions and answers are JSON; nobody on the way looks
 * into them, and the shard that remembers judges what it was asked.
 */

/** The order is the format: append only. `write-parts`: how long a write waited for what, if it was slow. */
export const RECALLED = ['write-parts', 'slow', 'events', 'history', 'network'] as const

export type Recalled = (typeof RECALLED)[number]

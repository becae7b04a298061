/**
 * Diagnostics queries between stores, which let any gateway show the whole cluster. Queries and responses are opaque
 * JSON, validated by the store that serves them.
 */

/** Append only: a topic is encoded as its index. `write-parts` is the latency breakdown of a slow write. */
export const DIAGNOSTICS_TOPICS = ['write-parts', 'slow', 'events', 'history', 'network', 'snapshots', 'audit'] as const

export type DiagnosticsTopic = (typeof DIAGNOSTICS_TOPICS)[number]

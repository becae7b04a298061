/**
 * Defaults shared by the configuration schema, embedded stores, the simulator and tests. Planner defaults are in
 * `shard-map`.
 */
const KiB = 1024
const MiB = 1024 * KiB

export const DEFAULTS = {
  bootstrap: { shards: 8, replicas: 3 },
  storage: { overlayBytes: 32 * MiB },
  raft: {
    tickMs: 50,
    electionTicks: 10,
    heartbeatTicks: 2,
    preVote: true,
    checkQuorum: true,
    reads: 'readIndex',
    maxInflight: 256,
    maxMessageBytes: 256 * KiB,
    compactEntries: 10_000,
  },
  /** Stores need this one too. The other defaults are in `placement/settings/table.ts`. */
  placement: { downAfterMs: 300_000 },
  gateway: {
    /** This many requests complete well within the default deadline. Admitting more would only add queueing. */
    inflightMax: 2000,
    /** Enough for a typical client process, and low enough for a cold or shared machine to serve in a second or two. */
    inflightMin: 128,
    /** Many times the latency of an unqueued write, but barely noticeable to users. */
    queueDelayMs: 100,
    /**
     * The client must close idle connections first. Otherwise a request can race with the close, and a load balancer
     * returns 502. Most use an idle timeout of 60 or 90 s. A much longer one would exceed firewall connection tracking.
     */
    keepAliveMs: 120_000,
  },
  /** Noticeable to users, and rare in a healthy cluster. */
  slow: { afterMs: 250 },
  tracing: { ratio: 1 },
} as const

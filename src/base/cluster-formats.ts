/**
 * The cluster format versions. A format covers the commands, records and behaviour on which all stores must agree.
 * `placement/format-upgrade.ts` describes how a cluster adopts one.
 *
 * To add a format, declare it here, raise `FORMAT_READ` to it, and let the leader reject each operation that needs it
 * while `Formats.inUse` is lower. No format has the number 11, which marks a data directory with compressed tables.
 */

/** The format of a directory without a mark, and of a cluster without the setting. */
export const FORMAT_FIRST = 1
/** A store uses this format whatever the cluster's setting says, so an old cluster serves before all its stores are back. */
export const FORMAT_BASELINE = 10
/** Queues have pauses, schedules and the details of jobs, which an earlier leader would ignore. */
const FORMAT_QUEUE_CONTROL = 12
/** The newest format that this release reads. State machines and storage must support every format up to it. */
export const FORMAT_READ: number = FORMAT_QUEUE_CONTROL

/** The CPU time of operations on many keys, and of short snapshots. */

export { addFeatures } from './features-command.ts'

/** The shared log on disk. */

export { openSegmentLog, type SegmentLogOptions } from './open-segment-log.ts'
export { LOG_DIRECTORY } from './segments.ts'

/** Request errors without the wire codecs and the error table, for code that is bundled into `flotilla/client`. */
export {
  clusterReplaced,
  type ErrorCode,
  type ErrorValue,
  FlotillaError,
  isClusterReplaced,
  needsUpgrade,
  type Outcome,
} from '../errors/errors.ts'
export { incrementFailed } from '../errors/increment-error.ts'

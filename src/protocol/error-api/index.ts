/** Request errors without the wire codecs, for code that is bundled into `flotilla/client`. */
export { errorValue } from '../error-values.ts'
export { type ErrorCode, type ErrorValue, FlotillaError, type Outcome } from '../errors.ts'
export { incrementFailed } from '../increment-error.ts'

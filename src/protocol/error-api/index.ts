/** Request errors without the wire codecs, for code that is bundled into `flotilla/client`. */
export { errorValue } from '../errors/error-values.ts'
export { type ErrorCode, type ErrorValue, FlotillaError, type Outcome } from '../errors/errors.ts'
export { incrementFailed } from '../errors/increment-error.ts'

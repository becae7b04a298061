/**
 * What a job carries besides its value, id and attempts. It is stored as UTF-8 JSON without a slash, so that it can be one
 * of the fields in `attempts/`. See `queue-layout.ts`.
 */
import { bytesToLatin1, LIMITS, latin1ToBytes, utf8Decode, utf8Encode } from '../../base/index.ts'

/** Times are Unix milliseconds. */
export interface JobDetails {
  readonly lastError?: string
  readonly failedAt?: number
  /** The time of the schedule that released the job. */
  readonly scheduledAt?: number
  /** The defaults that a worker's schema has generated. Only workers interpret them. */
  readonly defaults?: string
}

/** Returns the bytes as Latin-1 text. */
export function encodeDetails(details: JobDetails): string {
  return bytesToLatin1(encode(details))
}

/** The bytes that a text takes within the details, without its quotes. */
export function escapedBytes(text: string): number {
  return encode(text).length - 2
}

export function defaultsFit(defaults: string): boolean {
  // No character takes more than six bytes.
  return 6 * defaults.length <= LIMITS.jobDefaultsBytesMax || escapedBytes(defaults) <= LIMITS.jobDefaultsBytesMax
}

function encode(value: JobDetails | string): Uint8Array {
  return utf8Encode(JSON.stringify(value).replaceAll('/', '\\u002f'))
}

/** Returns undefined if the queue did not write the text. */
export function decodeDetails(text: string): JobDetails | undefined {
  try {
    const { lastError, failedAt, scheduledAt, defaults } = JSON.parse(utf8Decode(latin1ToBytes(text)) ?? '')
    return {
      ...(typeof lastError === 'string' && { lastError: cutError(lastError) }),
      ...(Number.isSafeInteger(failedAt) && { failedAt }),
      ...(Number.isSafeInteger(scheduledAt) && { scheduledAt }),
      ...(typeof defaults === 'string' && defaultsFit(defaults) && { defaults }),
    }
  } catch {
    // The text is not a JSON object.
    return undefined
  }
}

/** Returns the whole characters that fit in a job's `lastError`. */
export function cutError(message: string): string {
  const { read } = new TextEncoder().encodeInto(message, new Uint8Array(LIMITS.jobErrorBytesMax))
  return message.slice(0, read).toWellFormed()
}

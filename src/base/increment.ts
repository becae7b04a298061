/** The arithmetic of atomic increments. Replicas must agree on it, so its rules are part of the cluster format. */

export const INCREMENT_FAILURES = ['not-an-integer', 'out-of-range'] as const

export type IncrementFailure = (typeof INCREMENT_FAILURES)[number]

export interface Increment {
  readonly delta: number
  /** Inclusive bounds of the result. */
  readonly min?: number | undefined
  readonly max?: number | undefined
}

const DIGITS_MAX = 16
const MINUS = 0x2d
const ZERO = 0x30

/** Returns the sum of a stored value and `delta`. An absent value counts as 0. */
export function incremented(value: Uint8Array | undefined, { delta, min, max }: Increment): number | IncrementFailure {
  const current = value === undefined ? 0 : parseInteger(value)
  if (current === undefined) return 'not-an-integer'
  const sum = current + delta
  const isInRange = Number.isSafeInteger(sum) && sum >= (min ?? sum) && sum <= (max ?? sum)
  return isInRange ? sum : 'out-of-range'
}

/** The stored form of a safe integer: decimal ASCII. */
export function integerBytes(value: number): Uint8Array<ArrayBuffer> {
  const text = String(value)
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}

/** Accepts an optional minus sign followed by 1 to 16 digits. */
function parseInteger(bytes: Uint8Array): number | undefined {
  const first = bytes[0] === MINUS ? 1 : 0
  if (bytes.length === first || bytes.length - first > DIGITS_MAX) return undefined
  let magnitude = 0
  for (let i = first; i < bytes.length; i++) {
    const digit = (bytes[i] as number) - ZERO
    if (digit < 0 || digit > 9) return undefined
    magnitude = magnitude * 10 + digit
  }
  if (!Number.isSafeInteger(magnitude)) return undefined
  return first === 0 ? magnitude : 0 - magnitude
}

/**
 * Type tests that also accept values of other realms. Test runners such as Jest and Vitest replace global constructors,
 * so `instanceof` fails there for Buffers, errors and promises that Node itself has created.
 */

export function isBytes(value: unknown): value is Uint8Array {
  return (
    value instanceof Uint8Array ||
    (ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === 'Uint8Array')
  )
}

/** For libraries and applications that test bytes with `instanceof`. It does not copy. */
export function inThisRealm<Backing extends ArrayBufferLike>(bytes: Uint8Array<Backing>): Uint8Array<Backing> {
  if (bytes instanceof Uint8Array) return bytes
  const { buffer, byteOffset, length }: Uint8Array<Backing> = bytes
  return new Uint8Array(buffer, byteOffset, length)
}

export function isError(value: unknown): value is Error {
  return value instanceof Error || hasTag(value, 'Error') || hasTag(value, 'DOMException')
}

export function isDate(value: unknown): value is Date {
  return hasTag(value, 'Date')
}

export function isPromise(value: unknown): value is Promise<unknown> {
  return (value as Promise<unknown> | undefined)?.[Symbol.toStringTag] === 'Promise'
}

/** Returns the message of an error, or any other thrown value as text. */
export function errorMessage(thrown: unknown): string {
  return isError(thrown) ? thrown.message : String(thrown)
}

function hasTag(value: unknown, tag: string): boolean {
  return typeof value === 'object' && Object.prototype.toString.call(value) === `[object ${tag}]`
}

/**
 * Formats an untrusted value for a decoding error. Decoders must never throw, and `String` throws for an object whose
 * `toString` property is not a function.
 *
 * @example
 * shown({}) // 'of type object'
 */
export function shown(value: unknown): string {
  switch (typeof value) {
    case 'number':
    case 'boolean':
      return `${value}`
    case 'string':
      return JSON.stringify(value.slice(0, 40))
    default:
      return value === null ? 'null' : `of type ${typeof value}`
  }
}

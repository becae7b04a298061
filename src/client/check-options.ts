import { invalidArgument } from './arguments.ts'

/** Runtime validation for `connect`, `openStore` and `createCluster`, so that misspelt options are not ignored. */

/** A `typeof` result, or a list of allowed strings. */
type Kind = 'string' | 'number' | 'boolean' | 'object' | readonly string[]

/** Throws INVALID_ARGUMENT for an unknown name or a wrong type. Ignores undefined values. `what` names the function. */
export function checkOptions(what: string, options: object, known: Readonly<Record<string, Kind>>): void {
  if (typeof options !== 'object' || options === null) throw invalidArgument(`the options of ${what} must be an object`)
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined) continue
    const kind = Object.hasOwn(known, name) ? known[name] : undefined
    if (kind === undefined) {
      throw invalidArgument(`${what} has no option ${name.slice(0, 50)}: it takes ${Object.keys(known).join(', ')}`)
    }
    // Omit the value, which may be a secret.
    if (!isOfKind(value, kind)) {
      throw invalidArgument(`${name} must be ${typeof kind === 'string' ? `of type ${kind}` : kind.join(' or ')}`)
    }
  }
}

function isOfKind(value: unknown, kind: Kind): boolean {
  return typeof kind === 'string' ? typeof value === kind && value !== null : kind.includes(value as string)
}

/** Defines application state machines, and validates their commands. */
import { LIMITS, utf8Encode } from '../base/index.ts'
import { invalid, invalidArgument } from './arguments.ts'
import { stringify } from './json-values.ts'
import { rejectUnknownFields } from './options.ts'
import type { AnyMachine, Machine } from './types.ts'

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/
const TIMEOUT_MS_MAX = LIMITS.requestTimeoutMsMax / 2

/**
 * Defines a state machine, whose commands run on a store and take effect atomically. Pass it to `startStore`,
 * `openStore` or `createCluster` in `machines`. Throws INVALID_ARGUMENT for an invalid definition.
 * @example
 * const stock = defineMachine({
 *   name: 'stock',
 *   async apply(tx, key, command: { reserve: number }) {
 *     const numbers = tx.json<number>()
 *     const left = ((await numbers.get(key)) ?? 0) - command.reserve
 *     if (left < 0) throw new Error('sold out')
 *     numbers.put(key, left)
 *     return { left }
 *   },
 * })
 */
export function defineMachine<Command, Result>(definition: Machine<Command, Result>): Machine<Command, Result> {
  rejectUnknownFields(definition, 'a machine', ['name', 'apply', 'timeout'])
  const name = toMachineName(definition)
  const { apply, timeout = LIMITS.commandMsDefault } = definition
  if (typeof apply !== 'function') throw invalidArgument(`apply of machine ${name} must be a function`)
  if (!(typeof timeout === 'number' && timeout >= 1 && timeout <= TIMEOUT_MS_MAX))
    throw invalidArgument(`timeout of machine ${name} must be from 1 to ${TIMEOUT_MS_MAX} milliseconds`)
  return definition
}

export function toMachineName(machine: AnyMachine | string): string {
  const name: unknown = typeof machine === 'string' ? machine : machine?.name
  if (typeof name === 'string' && NAME.test(name)) return name
  throw invalidArgument(
    'a machine name must have 1 to 64 letters, digits, ".", "_" and "-", and start with a letter or digit',
  )
}

export function checkInstanceKey(key: string): void {
  // URLs cannot express a path segment that consists of one or two dots.
  if (typeof key !== 'string' || /^\.{0,2}$/.test(key))
    throw invalidArgument('an instance key must be a non-empty string other than "." and ".."')
}

/** Serialises a command or a result, and enforces its size limit. */
export function toJsonText(value: unknown, what: string): string {
  const text = stringify(value, what)
  // A UTF-16 code unit takes at most three bytes.
  if (3 * text.length <= LIMITS.commandBytesMax || utf8Encode(text).length <= LIMITS.commandBytesMax) return text
  throw invalid('VALUE_TOO_LARGE', `${what} must have at most ${LIMITS.commandBytesMax} bytes of JSON`)
}

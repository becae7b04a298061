/** Serialises values as JSON, and rejects those that `JSON.stringify` would silently change into something else. */

import { errorMessage, isDate } from '../base/index.ts'
import { invalidArgument } from './arguments.ts'

const SHOWN_CHARS_MAX = 50

/** Throws INVALID_ARGUMENT. As usual, `toJSON` is honoured, and methods and undefined properties are omitted. */
export function stringify(value: unknown, what: string): string {
  let text: string | undefined
  try {
    text = JSON.stringify(value, rejectLoss)
  } catch (error) {
    const [reason] = errorMessage(error).split('\n')
    throw invalidArgument(`${what} must be a JSON value: ${reason}`)
  }
  if (text !== undefined) return text
  throw invalidArgument(`${what} must be a JSON value, but is ${typeof value}`)
}

function rejectLoss(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const lost = value === null && isDate(this[name]) ? 'an invalid Date' : describeLoss(value, this)
  if (lost === undefined) return value
  throw new TypeError(
    `${name === '' ? 'it' : `the field ${JSON.stringify(name.slice(0, SHOWN_CHARS_MAX))}`} is ${lost}`,
  )
}

function describeLoss(value: unknown, parent: object): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value)
  if (typeof value === 'symbol' || (typeof value === 'function' && Array.isArray(parent))) return `a ${typeof value}`
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
  // Unlike `instanceof`, the tag also identifies objects of other realms.
  const tag = Object.prototype.toString.call(value)
  if (tag === '[object Object]') return hasOnlyGetters(value) ? 'an object without enumerable fields' : undefined
  const type = tag.slice('[object '.length, -1)
  if (['Number', 'String', 'Boolean'].includes(type)) return describeLoss(value.valueOf(), parent)
  const isOpaque = type === 'Error' || Symbol.iterator in value || Object.keys(value).length === 0
  return isOpaque ? `of type ${type}` : undefined
}

/** Detects an instance that keeps all of its state in private fields. */
function hasOnlyGetters(value: object): boolean {
  for (const _ in value) return false
  const members = Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(value) ?? {}))
  return members.some(([name, { get }]) => get !== undefined && name !== '__proto__')
}

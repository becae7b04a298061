import { isBytes, isCount, LIMITS } from '../base/index.ts'
import { invalidArgument, transient } from './arguments.ts'
import type { RequestOptions } from './types.ts'

/**
 * Table-driven validation of call options and operation fields. Unsupported options are rejected, because silently
 * ignoring a condition would allow a write that should have failed. An `undefined` value counts as absent,
 * except that of a condition: it usually comes from a failed `tryAcquire` or from a read of an absent key.
 */
export type Call =
  | 'get'
  | 'getEntry'
  | 'getMany'
  | 'put'
  | 'touch'
  | 'increment'
  | 'keys'
  | 'count'
  | 'deleteRange'
  | 'del'
  | 'batch'
  | 'txn'
  | 'transact'
  | 'scan'
  | 'snapshot'
  | 'watch'
  | 'lock'
  | 'execute'
  | 'admin query'
  | 'admin change'

interface Rule {
  /** The requirement, as shown in error messages. */
  readonly is: string
  readonly accepts: (value: unknown) => boolean
  /** The calls that support the option. Defaults to all. */
  readonly calls?: readonly Call[]
}

const isBoolean = (value: unknown): boolean => typeof value === 'boolean'

const FLAG = { is: 'true or false', accepts: isBoolean }
const BOUND: Rule = {
  is: 'a string or a Uint8Array',
  accepts: (value) => typeof value === 'string' || isBytes(value),
  calls: ['scan', 'keys', 'count', 'deleteRange', 'snapshot', 'watch'],
}
const INTEGER = { is: 'a safe integer', accepts: Number.isSafeInteger }
const CONDITIONS = {
  ifRevision: { is: 'a non-negative safe integer (0 for a key that does not exist)', accepts: isCount },
  ifAbsent: FLAG,
}
const TTL = {
  is: `an integer number of seconds from 1 to ${LIMITS.ttlSecondsMax}`,
  accepts: (value: unknown): boolean => isCount(value) && value !== 0 && value <= LIMITS.ttlSecondsMax,
}

const OPTIONS: Readonly<Record<string, Rule>> = {
  signal: {
    is: 'an AbortSignal',
    accepts: (value) => typeof (value as AbortSignal | null)?.addEventListener === 'function',
  },
  timeout: {
    is: `a number of milliseconds from 1 to ${LIMITS.requestTimeoutMsMax}`,
    accepts: (value) => typeof value === 'number' && value >= 1 && value <= LIMITS.requestTimeoutMsMax,
  },
  // Only the type is checked, because a malformed trace context must not fail the request.
  traceparent: { is: 'a string', accepts: (value) => typeof value === 'string' },
  // Writes accept this option and are always linearizable, so one options object can serve reads and writes.
  consistency: { is: 'linearizable or stale', accepts: (value) => value === 'linearizable' || value === 'stale' },
  ifRevision: { ...CONDITIONS.ifRevision, calls: ['put', 'touch', 'del'] },
  ifAbsent: { ...CONDITIONS.ifAbsent, calls: ['put', 'del'] },
  ifHolding: {
    is: 'a lock',
    accepts: (value) => typeof value === 'object' && value !== null,
    calls: ['put', 'increment', 'del', 'batch', 'transact'],
  },
  ttl: { ...TTL, calls: ['put', 'touch', 'increment', 'lock'] },
  keepTtl: { ...FLAG, calls: ['put'] },
  min: { ...INTEGER, calls: ['increment'] },
  max: { ...INTEGER, calls: ['increment'] },
  idempotencyKey: {
    is: `a string of 1 to ${LIMITS.idempotencyKeyCharsMax} printable ASCII characters, without leading or trailing spaces`,
    accepts: (value) =>
      typeof value === 'string' &&
      value.length <= LIMITS.idempotencyKeyCharsMax &&
      /^[\x21-\x7e](?:[\x20-\x7e]*[\x21-\x7e])?$/.test(value),
    calls: ['put', 'touch', 'increment', 'del', 'deleteRange', 'batch', 'txn', 'execute'],
  },
  revisions: { ...FLAG, calls: ['txn'] },
  attempts: {
    is: 'a positive integer',
    accepts: (value) => isCount(value) && value !== 0,
    calls: ['transact'],
  },
  wait: {
    is: 'a non-negative number of milliseconds, or Infinity',
    accepts: (value) => typeof value === 'number' && value >= 0,
    calls: ['lock', 'admin change'],
  },
  dryRun: { ...FLAG, calls: ['admin change'] },
  holder: {
    is: `a string of at most ${LIMITS.lockHolderCharsMax} characters`,
    accepts: (value) => typeof value === 'string' && value.length <= LIMITS.lockHolderCharsMax,
    calls: ['lock'],
  },
  atomic: { ...FLAG, calls: ['batch'] },
  prefix: BOUND,
  start: BOUND,
  end: BOUND,
  reverse: { ...FLAG, calls: ['scan', 'keys'] },
  key: { ...BOUND, calls: ['watch'] },
  from: { is: 'the token of an event', accepts: (value) => typeof value === 'string', calls: ['watch'] },
  initial: { ...FLAG, calls: ['watch'] },
  previous: { ...FLAG, calls: ['watch'] },
  limit: {
    is: 'a non-negative integer',
    accepts: (value) => value === Number.POSITIVE_INFINITY || isCount(value),
    calls: ['scan', 'keys', 'deleteRange'],
  },
}

const NAMED: Rule = { is: 'anything', accepts: () => true }
/** These fields are validated when they are converted. */
const TARGET = { op: NAMED, key: NAMED }
const OPERATIONS: Readonly<Record<string, Readonly<Record<string, Rule>>>> = {
  put: { ...TARGET, value: NAMED, ...CONDITIONS, ttl: TTL, keepTtl: FLAG },
  increment: { ...TARGET, delta: INTEGER, min: INTEGER, max: INTEGER, ttl: TTL },
  touch: { ...TARGET, ttl: TTL, ifRevision: CONDITIONS.ifRevision },
  delete: { ...TARGET, ...CONDITIONS },
  get: TARGET,
}

const SHOWN_CHARS_MAX = 50

const REQUIRE_ABSENCE = 'to require that the key does not exist, pass ifAbsent: true'
/** The hint for each condition that is present without a value. */
const UNSET_HINTS: ReadonlyMap<string, string> = new Map([
  ['ifRevision', `${REQUIRE_ABSENCE}, or ifRevision: entry?.revision ?? 0`],
  ['ifAbsent', 'pass ifAbsent: true or false, or omit it'],
  ['ifHolding', `check that the lock was acquired; for a write without a lock, omit ifHolding; ${REQUIRE_ABSENCE}`],
  ['if', 'pass a list of conditions, or omit it; a put or delete can also have its own, such as ifAbsent: true'],
])

/** Validates all options and returns the timeout and signal. Throws INVALID_ARGUMENT or ABORTED. */
export function toCallOptions(call: Call, options: RequestOptions): { timeoutMs?: number; signal?: AbortSignal } {
  checkObject(options, 'options')
  // Includes inherited properties, because property reads find them too.
  for (const name in options) {
    const rule = Object.hasOwn(OPTIONS, name) ? OPTIONS[name] : undefined
    const isSupported = rule !== undefined && (rule.calls === undefined || rule.calls.includes(call))
    checkValue(name, options[name as keyof RequestOptions], rule, isSupported, () => takes(call, rule))
  }
  const { timeout, signal } = options
  throwIfAborted(signal)
  return { ...(timeout === undefined ? {} : { timeoutMs: timeout }), ...(signal === undefined ? {} : { signal }) }
}

/** Throws INVALID_ARGUMENT unless this is a batch operation with only valid fields. */
export function checkOperation(operation: object): void {
  checkObject(operation, 'an operation')
  const op = String((operation as { readonly op?: unknown }).op)
  const rules = Object.hasOwn(OPERATIONS, op) ? OPERATIONS[op] : undefined
  if (rules === undefined) {
    throw invalidArgument(`op must be put, increment, touch, delete or get, not ${op.slice(0, SHOWN_CHARS_MAX)}`)
  }
  for (const name in operation) {
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined
    const known = rule ?? OPERATIONS.put?.[name]
    const value = operation[name as keyof typeof operation]
    checkValue(
      name,
      value,
      known,
      rule !== undefined,
      () => `${op === 'increment' ? 'an' : 'a'} ${op} takes ${Object.keys(rules).join(', ')}`,
    )
  }
}

/** Throws INVALID_ARGUMENT for unknown fields, so that a misspelt condition is not ignored. */
export function rejectUnknownFields(value: object, what: string, known: readonly string[]): void {
  checkObject(value, what)
  for (const name in value) {
    const field = value[name as keyof typeof value]
    rejectUnsetCondition(name, field)
    if (field === undefined || known.includes(name)) continue
    throw invalidArgument(`${name.slice(0, SHOWN_CHARS_MAX)} is not supported here: ${what} takes ${known.join(', ')}`)
  }
}

/** For an argument that a call does not take, but in which other writes take their conditions. */
export function rejectConditions(call: string, extra: unknown): void {
  if (typeof extra !== 'object' || extra === null) return
  for (const name of UNSET_HINTS.keys()) {
    if (name in extra) throw invalidArgument(`${call} must not have ${name}`)
  }
}

function rejectUnsetCondition(name: string, value: unknown): void {
  if (value !== undefined && value !== null) return
  const hint = UNSET_HINTS.get(name)
  if (hint !== undefined) throw invalidArgument(`the condition ${name} must not be ${value}`, hint)
}

/** Throws ABORTED with outcome `none`, so it must not be used while a write is in flight. */
export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw transient('ABORTED', 'the request was aborted')
}

/** `rule` is undefined for an unknown name. `isSupported` says whether this call or operation honours the option. */
function checkValue(
  name: string,
  value: unknown,
  rule: Rule | undefined,
  isSupported: boolean,
  hint: () => string,
): void {
  rejectUnsetCondition(name, value)
  if (value === undefined) return
  if (rule !== undefined && !rule.accepts(value)) {
    throw invalidArgument(`${name} must be ${rule.is}, not ${shown(value)}`)
  }
  // An unsupported flag is harmless if it is false.
  if (isSupported || (rule !== undefined && value === false)) return
  throw invalidArgument(`${name.slice(0, SHOWN_CHARS_MAX)} is not supported here: ${hint()}`)
}

function takes(call: Call, rule: Rule | undefined): string {
  if ((call === 'batch' || call === 'txn') && rule?.calls?.includes('put') === true) {
    return rule === OPTIONS.ttl
      ? `in a ${call} each operation has its own TTL: { op: 'put', key, value, ttl: 30 }`
      : `in a ${call} each operation has its own condition: { op: 'put', key, value, ifAbsent: true }`
  }
  const names = Object.entries(OPTIONS).filter(([, { calls }]) => calls === undefined || calls.includes(call))
  return `${call} takes ${names.map(([name]) => name).join(', ')}`
}

export function checkObject(value: object, what: string): void {
  if (typeof value === 'object' && value !== null) return
  throw invalidArgument(`${what} must be an object, not ${shown(value)}`)
}

function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, SHOWN_CHARS_MAX))
  return typeof value === 'object' && value !== null ? 'an object' : String(value).slice(0, SHOWN_CHARS_MAX)
}

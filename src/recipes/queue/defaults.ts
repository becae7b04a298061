/**
 * Makes every attempt of a typed job see the same defaults, although a schema generates them anew in each validation.
 *
 * 1. A worker adds the job's kept defaults to its JSON, except those that its schema rejects, and validates that.
 * 2. Unless the schema has only removed fields, the worker waits for the next millisecond, so that a generated time differs.
 * 3. It validates the job again, without the fields that the schema has removed and with those that it has added, if any.
 *    If that gives an equal output, it stores the added fields before it runs the handler. The job's text does not change,
 *    so a newer schema still receives the fields that this one removes or converts.
 * 4. Otherwise it tries the same with the changed fields too, because the schema may have generated those.
 * 5. If that fails as well, it stores nothing, and the job is invalid if a second validation gives another output.
 *
 * Invariant: defaults are stored only after step 1 has reproduced the output with them.
 *
 * Filling in the defaults at the push instead would miss the jobs of other producers, give all jobs of a schedule the same
 * ones, and make a repeated push differ from the first.
 */
import { type Clock, isDate, LIMITS, sleep } from '../../base/index.ts'
import type { Schema } from '../../client/index.ts'
import { escapedBytes } from '../../protocol/coordination/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import {
  type Group,
  isObject,
  type KeptDefaults,
  ownField,
  type Part,
  type Path,
  treeOf,
  withInputs,
  withPatches,
} from './kept-defaults.ts'

/** A schema that rejects one group validates the job once for each. Any further fields share the last group. */
const GROUPS_MAX = 128
/** A deeper part of a job is compared and stored as a whole. */
const DEPTH_MAX = 64
/** A timer can fire before the wall clock's next millisecond, and a test may have stopped that clock. */
const SLEEPS_MAX = 3

export interface TypedJob<Value> {
  readonly schema: Schema<Value, unknown>
  readonly kept: KeptDefaults
  /** Returns a new copy of the job's JSON, because a schema may change its input. */
  parse(): unknown
  /** Validates the JSON alone, and throws if that is invalid. */
  decode(): Value | Promise<Value>
}

interface Timers {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly awaited: Pick<Clock, 'after'>
}

interface Restored<Value> {
  readonly value: Value
  /** The groups that the schema has accepted. */
  readonly inputs: readonly Group[]
}

/** A field of the output that the input lacks, or in which it differs. */
interface Change {
  readonly path: Path
  /** The path without its array indexes, which the same field of all rows shares. */
  readonly field: string
  readonly given: unknown
  readonly value: unknown
}

/** Validates the job with its kept defaults. */
export async function restore<Value>(job: TypedJob<Value>, groups = job.kept.inputs): Promise<Restored<Value>> {
  const accept = async (inputs: readonly Group[]): Promise<Restored<Value> | undefined> => {
    const result = await validate(job, withInputs(job.parse(), inputs))
    return result && { value: result.value, inputs }
  }
  let result = groups.length === 0 ? undefined : await accept(groups)
  if (result === undefined) {
    result = { value: await job.decode(), inputs: [] }
    for (const group of groups) result = (await accept([...result.inputs, group])) ?? result
  }
  return { ...result, value: withPatches(result.value, job.kept.patches) }
}

/** Returns the value for a handler, after passing any new defaults to `keep`. Throws if no later attempt could repeat it. */
export async function stabilize<Value>(
  job: TypedJob<Value>,
  keep: (text: string) => Promise<void>,
  { clock, awaited }: Timers,
): Promise<Value> {
  const { value, inputs } = await restore(job)
  const validatedMs = clock.wallMs()
  const input = () => withInputs(job.parse(), inputs)
  if (isWithin(value, input())) return value
  for (let i = 0; i < SLEEPS_MAX && clock.wallMs() === validatedMs; i++) await sleep(awaited, 1)
  let repeated: Restored<Value> | undefined
  const isRepeatable = async (): Promise<boolean> => {
    repeated ??= await restore(job)
    return isEqual(value, repeated.value)
  }
  // A schema takes a date either as such or as text.
  for (const [replacesFields, datesAsText] of [
    [false, false],
    [false, true],
    [true, false],
    [true, true],
  ] as const) {
    const json = input()
    const changes = orNone(() => changesOf(json, value)).filter(({ given }) => replacesFields || given === undefined)
    const added = orNone(() => groupsOf(changes, datesAsText, job.kept))
    if (added.length === 0) {
      if (await isRepeatable()) return value
      continue
    }
    if (!isEqual(value, (await validate(job, withInputs(json, added)))?.value)) continue
    const groups = [...added, ...job.kept.inputs]
    const later = await restore(job, groups)
    if (!isEqual(value, later.value) || !added.every((group) => later.inputs.includes(group))) continue
    try {
      await keep(JSON.stringify({ ...job.kept, inputs: groups }))
      return later.value
    } catch (error) {
      // A store of 0.8.0 accepts only 32,768 characters.
      if (error instanceof FlotillaError && error.code === 'INVALID_ARGUMENT') break
      throw error
    }
  }
  if (!(await isRepeatable())) throw unrepeatable()
  return value
}

function unrepeatable(): FlotillaError {
  return new FlotillaError({
    code: 'INVALID_VALUE',
    message:
      'the schema gives it another value in each validation, and that value cannot be stored; generate a time or an id ' +
      'with a default, such as .default(() => new Date()), or in the handler, and not in a transform; move renaming, ' +
      'conversions, derived fields and filters to the handler; and generate at most ' +
      `${LIMITS.jobDefaultsBytesMax} bytes, including the fields' paths`,
    outcome: 'none',
    retryable: false,
  })
}

/** Returns undefined if the schema rejects the input or throws. */
async function validate<Value>({ schema }: TypedJob<Value>, input: unknown): Promise<{ value: Value } | undefined> {
  try {
    const result = await schema['~standard'].validate(input)
    return result.issues === undefined ? result : undefined
  } catch {
    return undefined
  }
}

/** An output that has no JSON, as with a cycle, has nothing to store. */
function orNone<Element>(compute: () => Element[]): Element[] {
  try {
    return compute()
  } catch {
    return []
  }
}

/** Whether the schema has only removed fields. */
function isWithin(output: unknown, input: unknown, depth = 0): boolean {
  if (!isObject(output) || !isObject(input) || depth === DEPTH_MAX) return output === input
  if (Object.getPrototypeOf(output) !== Object.getPrototypeOf(input) || isDate(output)) return isEqual(output, input)
  if (Array.isArray(output) && output.length !== input.length) return false
  return Object.keys(output).every((name) => isWithin(output[name], ownField(input, name), depth + 1))
}

/**
 * Also deletes from `input` the fields that the schema has removed. An array that loses such fields, or rows, is not
 * overwritten: the schema may have moved its rows, and a newer one would find the removed fields in the wrong row.
 */
function changesOf(input: unknown, output: unknown): Change[] {
  const changes: Change[] = []
  let removed = 0
  const visit = (given: unknown, value: unknown, path: Path, field: string): void => {
    const json = isObject(value) && typeof value.toJSON === 'function' ? value.toJSON() : value
    if (given === json) return
    const isList = Array.isArray(given)
    if (!isObject(given) || !isObject(json) || isList !== Array.isArray(json) || path.length === DEPTH_MAX) {
      if (!isEqual(given, value)) changes.push({ path, field, given, value })
    } else if (isList && given.length !== json.length) {
      if (given.some(isObject)) removed++
      else changes.push({ path, field, given, value })
    } else {
      const [start, removedBefore] = [changes.length, removed]
      for (const name of Object.keys({ ...given, ...json })) {
        const [before, after] = [ownField(given, name), ownField(json, name)]
        if (after !== undefined) visit(before, after, [...path, name], `${field}.${isList ? '' : name}`)
        else if (before !== undefined && delete given[name]) removed++
      }
      if (isList && removed > removedBefore)
        for (const change of changes.splice(start)) if (change.given === undefined) changes.push(change)
    }
  }
  visit(input, output, [], '')
  return changes
}

/** Returns the groups that fit beside the kept ones, smallest first, so that constants in many rows do not displace an id. */
function groupsOf(changes: readonly Change[], datesAsText: boolean, kept: KeptDefaults): Group[] {
  const groups = new Map<string | undefined, Part[]>()
  for (const { path, field, given, value } of changes) {
    const key = groups.has(field) || groups.size < GROUPS_MAX - 1 ? field : undefined
    const group = groups.get(key) ?? []
    group.push([path, isDate(value) && (datesAsText || typeof given === 'string') ? value.toJSON() : treeOf(value)])
    groups.set(key, group)
  }
  let bytes = escapedBytes(JSON.stringify(kept))
  return [...groups.values()]
    .map((group) => ({ group, length: escapedBytes(JSON.stringify(group)) + 1 }))
    .sort((one, other) => one.length - other.length)
    .flatMap(({ group, length }) => {
      bytes += length
      return bytes <= LIMITS.jobDefaultsBytesMax ? [group] : []
    })
}

/** Compares prototypes, own fields, elements and the results of `toJSON`. It cannot see private fields or closures. */
function isEqual(first: unknown, second: unknown): boolean {
  const pairs = [[first, second]]
  const compared = new Map<object, Set<object>>()
  for (const [one, other] of pairs) {
    if (Object.is(one, other) || (typeof one === 'function' && typeof other === 'function')) continue
    if (!isObject(one) || !isObject(other) || Object.getPrototypeOf(one) !== Object.getPrototypeOf(other)) return false
    const partners = compared.get(one) ?? new Set()
    if (partners.has(other)) continue
    compared.set(one, partners.add(other))
    const [ones, others] = [contentOf(one), contentOf(other)]
    if (ones.length !== others.length) return false
    for (const [i, each] of ones.entries()) if (each !== others[i]) pairs.push([each, others[i]])
  }
  return true
}

function contentOf(value: Record<string, unknown>): unknown[] {
  if (Symbol.iterator in value) return [...(value as Iterable<unknown>)]
  const names = Object.keys(value).filter((name) => value[name] !== undefined)
  const json = typeof value.toJSON === 'function' ? orNone(() => [(value.toJSON as () => unknown)()]) : []
  return [...json, ...names.sort().flatMap((name) => [name, value[name]])]
}

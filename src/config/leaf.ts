/**
 * The value types from which the schema is built. Each combines a zod schema with its text syntax, its requirement for
 * error messages, and its formatter.
 */
import { z } from 'zod'
import { needsShellExpansion, urlSchemeOf } from '../base/index.ts'
import type { DiskAmount } from '../storage/index.ts'
import { isBrokerAddress, type Listen, parseListen } from './address.ts'
import { formatBytes, formatDurationMs, formatPercent, parseBytes, parseDurationMs, parsePercent } from './units.ts'

/** The syntax of a value in environment variables and flags. */
export type TextForm =
  /** A literal string. */
  | 'text'
  /** `true`, `false`, `null` or a number; anything else is a string. */
  | 'scalar'
  /** `a,b,c`, or a YAML list in brackets. */
  | 'list'
  /** `a=1,b=2`, or a YAML map in braces. */
  | 'map'
  /** YAML. */
  | 'document'

export interface Leaf<T> {
  readonly schema: z.ZodType<T>
  readonly form: TextForm
  /** Completes the sentence "it must be ...". */
  readonly expected: string
  /** The allowed keys of a map. */
  readonly keys?: readonly string[]
  /** The unit of the parsed number. */
  readonly unit?: 'bytes' | 'ms'
  /** Converts a parsed value back to its file syntax, if that differs. */
  readonly print?: (value: T) => unknown
}

export function whole(min: number, max: number): Leaf<number> {
  return {
    schema: z.int().min(min).max(max),
    form: 'scalar',
    expected: `a whole number from ${min} to ${max}`,
  }
}

export function share(): Leaf<number> {
  return { schema: z.number().min(0).max(1), form: 'scalar', expected: 'a number from 0 to 1' }
}

/** Parses to a number of bytes. */
export function size(min: number, max: number): Leaf<number> {
  const expected = `a size from ${formatBytes(min)} to ${formatBytes(max)}, such as 64MiB, or a number of bytes`
  return {
    schema: parsed(parseBytes).refine((bytes) => bytes >= min && bytes <= max),
    form: 'scalar',
    expected,
    unit: 'bytes',
    print: formatBytes,
  }
}

/** An absolute size or a percentage of the disk. */
export function diskAmount(): Leaf<DiskAmount> {
  return {
    schema: parsed((value): DiskAmount | undefined => {
      const share = parsePercent(value)
      if (share !== undefined) return { share }
      const bytes = parseBytes(value)
      return bytes === undefined ? undefined : { bytes }
    }),
    form: 'scalar',
    expected: 'a size such as 2GiB, or a percentage of the disk such as 5%',
    print: (value) => ('share' in value ? formatPercent(value.share) : formatBytes(value.bytes)),
  }
}

/** Parses to fractions from 0 to 1, in ascending order. */
export function percents(): Leaf<number[]> {
  return {
    schema: z.array(parsed(parsePercent)).transform((shares) => shares.sort((a, b) => a - b)),
    form: 'list',
    expected: 'a list of percentages such as [80%, 90%], or [] for none',
    print: (shares) => shares.map(formatPercent),
  }
}

/** Parses to a number of milliseconds. */
export function duration(minMs: number, maxMs: number): Leaf<number> {
  return {
    schema: parsed(parseDurationMs).refine((durationMs) => durationMs >= minMs && durationMs <= maxMs),
    form: 'scalar',
    expected: `a duration with its unit from ${formatDurationMs(minMs)} to ${formatDurationMs(maxMs)}, such as 50ms, 30s or 5m`,
    unit: 'ms',
    print: formatDurationMs,
  }
}

export function flag(): Leaf<boolean> {
  return { schema: z.boolean(), form: 'scalar', expected: 'true or false' }
}

export function choice<const T extends readonly (string | boolean)[]>(...values: T): Leaf<T[number]> {
  return { schema: z.literal(values), form: 'scalar', expected: `one of ${values.join(', ')}` }
}

/** A name that is safe in NATS subjects, paths and URLs. */
export function identifier(): Leaf<string> {
  return { schema: z.string().regex(IDENTIFIER), form: 'text', expected: IDENTIFIER_EXPECTED }
}

export const IDENTIFIER = /^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$/
export const IDENTIFIER_EXPECTED =
  'a string of 1 to 64 letters, digits, "-" and "_" that starts with a letter or digit (quote it if it has only digits)'

export function identifiers(): Leaf<string[]> {
  return {
    schema: z.array(z.string().regex(IDENTIFIER)).min(1),
    form: 'list',
    expected: `a non-empty list in which each item is ${IDENTIFIER_EXPECTED}`,
  }
}

/** Web origins in the form that browsers send. `*` matches all. */
export function origins(): Leaf<string[]> {
  return {
    schema: z.array(z.string().refine(isOrigin)),
    form: 'list',
    expected: 'a list of origins such as https://shop.example or http://localhost:3000, without a path, or * for all',
  }
}

function isOrigin(text: string): boolean {
  return text === '*' || (/^https?:/.test(text) && URL.canParse(text) && new URL(text).origin === text)
}

const WRITTEN_OUT = 'without ~ or $NAME, which are not expanded (use ./~ for a directory of that name)'

/** `description` describes the file or directory in error messages. */
export function path(description: string): Leaf<string> {
  return { schema: writtenPath(), form: 'text', expected: `the path of ${description}, ${WRITTEN_OUT}` }
}

export function paths(description: string): Leaf<string[]> {
  return { schema: z.array(writtenPath()), form: 'list', expected: `a list of paths of ${description}, ${WRITTEN_OUT}` }
}

/** Null is equivalent to an absent setting. */
export function optionalPath(description: string): Leaf<string | undefined> {
  return {
    schema: z.union([writtenPath(), z.null().transform(() => undefined)]).optional(),
    form: 'text',
    expected: `the path of ${description}, ${WRITTEN_OUT}`,
  }
}

/** A path schema with its own error text, for use inside maps. */
export function writtenPath(): z.ZodType<string> {
  return z
    .string()
    .min(1)
    .refine((text) => !needsShellExpansion(text), { params: { expected: `a path ${WRITTEN_OUT}` } })
    .refine((text) => urlSchemeOf(text) === undefined, { params: { expected: 'a local path, not a URL' } })
}

/** A structured value, written as YAML in environment variables and flags. */
export function document<T>(schema: z.ZodType<T>, expected: string, keys: readonly string[] = []): Leaf<T> {
  return { schema, form: 'document', expected, keys }
}

export function optional<T>(leaf: Leaf<T>): Leaf<T | undefined> {
  const { print } = leaf
  return {
    schema: leaf.schema.optional(),
    form: leaf.form,
    expected: leaf.expected,
    keys: leaf.keys ?? [],
    ...(leaf.unit === undefined ? {} : { unit: leaf.unit }),
    ...(print === undefined ? {} : { print: (value) => (value === undefined ? undefined : print(value)) }),
  }
}

/** Null is equivalent to an absent setting. */
export function optionalText(expected: string): Leaf<string | undefined> {
  return {
    schema: z.union([z.string().min(1), z.null().transform(() => undefined)]).optional(),
    form: 'text',
    expected,
  }
}

const LABELS_MAX = 32
const LABEL_NAME = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$/

export function labels(): Leaf<Record<string, string>> {
  return {
    schema: z
      .record(
        z.string().regex(LABEL_NAME),
        z
          .string()
          .max(128)
          .refine((text) => text.isWellFormed()),
      )
      .refine((entries) => Object.keys(entries).length <= LABELS_MAX),
    form: 'map',
    expected: `at most ${LABELS_MAX} labels, with names of letters, digits, ".", "_", "/" and "-", and string values (quote numbers)`,
  }
}

export function brokerAddresses(): Leaf<string[]> {
  return {
    schema: z.array(z.string().refine(isBrokerAddress)).min(1),
    form: 'list',
    expected: 'a list of addresses such as nats://127.0.0.1:4222, or tls://127.0.0.1:4222 to require TLS',
  }
}

export function listen(): Leaf<Listen> {
  return {
    schema: parsed(parseListen),
    form: 'text',
    expected: 'host:port, such as 127.0.0.1:8080 or [::1]:8080',
    print: (value) => value.text,
  }
}

/** Builds a schema from a parser that returns undefined for invalid input. */
function parsed<T>(parse: (value: unknown) => T | undefined): z.ZodType<T> {
  return z.unknown().transform((value, context) => {
    const result = parse(value)
    if (result !== undefined) return result
    context.addIssue({ code: 'custom', message: 'unreadable' })
    return z.NEVER
  })
}

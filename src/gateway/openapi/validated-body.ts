/** Reads the body of an admin request, and validates it with the schema that the OpenAPI document shows for it. */
import type { z } from 'zod'
import { decodeDocument, describeType, documentTypeOf } from '../encoding/document.ts'
import { invalidArgument } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import { ADMIN_BODY_BYTES_MAX } from '../limits.ts'

const SHOWN_CHARS_MAX = 100

/** A missing body counts as an empty object. */
export async function readDocument(exchange: Exchange): Promise<unknown> {
  const bytes = await exchange.readBody(ADMIN_BODY_BYTES_MAX, 'INVALID_ARGUMENT')
  return bytes.length === 0 ? {} : decodeDocument(bytes, documentTypeOf(exchange.requestHeaders['content-type']))
}

export async function validatedBody<Schema extends z.ZodObject>(
  exchange: Exchange,
  schema: Schema,
): Promise<z.output<Schema>> {
  return validated(schema, await readDocument(exchange))
}

/** Throws INVALID_ARGUMENT, which names the field but never its value. */
export function validated<Schema extends z.ZodObject>(schema: Schema, document: unknown): z.output<Schema> {
  const parsed = schema.safeParse(document, { error: requirementOf })
  if (parsed.success) return parsed.data
  const { issues } = parsed.error
  // A misspelt field also causes a missing one, and is the more useful of the two errors.
  if (issues.some(({ code }) => code === 'unrecognized_keys'))
    throw invalidArgument('the body has an unknown field', `Known fields: ${Object.keys(schema.shape).join(', ')}.`)
  const field = issues[0]?.path.join('.').slice(0, SHOWN_CHARS_MAX) || 'the body'
  throw invalidArgument(`${field} must be ${issues[0]?.message}`)
}

const TYPE_NAMES: Readonly<Record<string, string>> = {
  int: 'a whole number',
  array: 'a list',
  record: 'a map',
  object: 'an object',
  boolean: 'true or false',
  nonoptional: 'given',
}

/** Completes "must be", unless the schema has its own text. */
function requirementOf(issue: z.core.$ZodRawIssue): string {
  switch (issue.code) {
    case 'invalid_type':
      return `${TYPE_NAMES[issue.expected] ?? `a ${issue.expected}`}, but is ${describeType(issue.input)}`
    case 'invalid_value':
      return issue.values.map((value) => JSON.stringify(value)).join(' or ')
    case 'too_small':
      return `at least ${issue.minimum}`
    case 'too_big':
      return `at most ${issue.maximum}${{ string: ' characters', array: ' items' }[issue.origin as string] ?? ''}`
    case 'invalid_key':
      return `named with ${issue.issues[0]?.message}`
    default:
      return 'as described in /openapi.json'
  }
}

/** Renders JSON Schema as TypeScript types, which are shorter and easier to read in the HTTP reference. */
import { code } from './markdown.ts'

export interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly const?: unknown
  readonly anyOf?: readonly Schema[]
  readonly oneOf?: readonly Schema[]
  readonly items?: Schema | false
  readonly prefixItems?: readonly Schema[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly additionalProperties?: Schema | boolean
  readonly description?: string
  readonly minimum?: number
  readonly maximum?: number
}

export function typeText(schema: Schema): string {
  if (schema.$ref !== undefined) return nameOf(schema.$ref)
  if (schema.const !== undefined) return JSON.stringify(schema.const)
  if (schema.enum !== undefined) return schema.enum.map((value) => JSON.stringify(value)).join(' | ')
  const choices = schema.anyOf ?? schema.oneOf
  if (choices !== undefined) return [...new Set(choices.map(typeText))].join(' | ')
  if (Array.isArray(schema.type)) return schema.type.map((type: string) => typeText({ ...schema, type })).join(' | ')
  switch (schema.type) {
    case 'integer':
      return 'number'
    case 'array':
      return schema.items ? `${parenthesised(typeText(schema.items))}[]` : 'unknown[]'
    case 'object':
      return objectText(schema)
    case undefined:
      return 'unknown'
    default:
      return String(schema.type)
  }
}

function objectText({ properties = {}, required = [], additionalProperties }: Schema): string {
  const members = Object.entries(properties).map(([name, member]) => {
    const key = /^[A-Za-z_$][\w$]*$/.test(name) ? name : JSON.stringify(name)
    return `${key}${required.includes(name) ? '' : '?'}: ${typeText(member)}`
  })
  if (members.length > 0) return `{ ${members.join(', ')} }`
  return typeof additionalProperties === 'object' && Object.keys(additionalProperties).length > 0
    ? `Record<string, ${typeText(additionalProperties)}>`
    : 'object'
}

function parenthesised(text: string): string {
  return text.includes(' | ') ? `(${text})` : text
}

export function nameOf(reference: string): string {
  return reference.slice(reference.lastIndexOf('/') + 1)
}

/** Renders a named schema with one field per line, and descriptions as comments. */
export function documentText(name: string, schema: Schema): string {
  const { properties, required = [] } = schema
  if (properties === undefined) return `type ${name} = ${typeText(schema)}`
  const lines = Object.entries(properties).map(([member, of]) => {
    const comment = of.description === undefined ? '' : ` // ${of.description}`
    return `  ${member}${required.includes(member) ? '' : '?'}: ${typeText(of)}${comment}`
  })
  return `interface ${name} {\n${lines.join('\n')}\n}`
}

/** Describes the allowed values of a parameter. */
export function valueText(schema: Schema | undefined): string {
  if (schema === undefined || schema.type === 'string') {
    return schema?.enum?.map((value) => code(String(value))).join(', ') ?? 'text'
  }
  const { minimum = Number.MIN_SAFE_INTEGER, maximum = Number.MAX_SAFE_INTEGER } = schema
  const isBounded = minimum > Number.MIN_SAFE_INTEGER && maximum < Number.MAX_SAFE_INTEGER
  return isBounded ? `${minimum} to ${maximum}` : typeText(schema)
}

/** `docs/reference/http-api.md`, from the gateway's route table. */
import { describeApi } from '../../../src/node/index.ts'
import { code, MADE, table } from './markdown.ts'

interface Schema {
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

/** Renders JSON Schema as TypeScript types, which are shorter and easier to read in the HTTP reference. */
function typeText(schema: Schema): string {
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

function nameOf(reference: string): string {
  return reference.slice(reference.lastIndexOf('/') + 1)
}

/** Renders a named schema with one field per line, and descriptions as comments. */
function documentText(name: string, schema: Schema): string {
  const { properties, required = [] } = schema
  if (properties === undefined) return `type ${name} = ${typeText(schema)}`
  const lines = Object.entries(properties).map(([member, of]) => {
    const comment = of.description === undefined ? '' : ` // ${of.description}`
    return `  ${member}${required.includes(member) ? '' : '?'}: ${typeText(of)}${comment}`
  })
  return `interface ${name} {\n${lines.join('\n')}\n}`
}

/** Describes the allowed values of a parameter. */
function valueText(schema: Schema | undefined): string {
  if (schema === undefined || schema.type === 'string') {
    return schema?.enum?.map((value) => code(String(value))).join(', ') ?? 'text'
  }
  const { minimum = Number.MIN_SAFE_INTEGER, maximum = Number.MAX_SAFE_INTEGER } = schema
  const isBounded = minimum > Number.MIN_SAFE_INTEGER && maximum < Number.MAX_SAFE_INTEGER
  return isBounded ? `${minimum} to ${maximum}` : typeText(schema)
}

interface Content {
  readonly schema?: Schema
}

interface Operation {
  readonly summary: string
  readonly tags: readonly string[]
  readonly security: readonly unknown[]
  readonly parameters?: readonly {
    readonly in: string
    readonly name: string
    readonly description: string
    readonly required: boolean
    readonly schema?: Schema
  }[]
  readonly requestBody?: { readonly description: string; readonly content: Readonly<Record<string, Content>> }
  readonly responses: Readonly<
    Record<
      string,
      {
        readonly description: string
        readonly headers?: Readonly<Record<string, unknown>>
        readonly content?: Readonly<Record<string, Content>>
      }
    >
  >
}

const INTRODUCTION = `# HTTP API

Every route works through every store, whichever store leads. A running store describes them itself: \`/docs\` for people, \`/openapi.json\` for programs.

## Conventions

- **Keys are bytes**, 1 to 4,096 of them. A key is everything after \`/kv/\`, percent-decoded: \`%FF%00\` has two bytes, \`/\` needs no escape, \`+\` is a plus. Many HTTP clients remove \`.\` and \`..\` from paths; such keys go to \`/kv64/{base64url}\`, which answers to every method of \`/kv/{key}\`. HEAD works wherever GET does.
- **In a query, encode a space as \`%20\` and a plus as \`%2B\`.** An unescaped \`+\` is a literal plus, although \`URLSearchParams\` and other form encoders produce it for a space. If a key bound contains one, the response has a \`Flotilla-Warning\` header, and a range delete is rejected with \`INVALID_ARGUMENT\` if any key matches the bounds read with a space.
- \`/admin/nodes\` and \`/nodes\` are other names of \`/admin/stores\`.
- **Values are bytes**, to 1 MiB, returned as stored. Where JSON carries a key or a value that is no UTF-8 text, it is base64, and \`keyEncoding\` or \`encoding\` says so.
- **Conditions:** the \`ETag\` of a key is its revision. \`If-Match: "17"\` writes only over that revision, \`If-Match: *\` only where the key exists, \`If-None-Match: *\` only where it does not; otherwise \`412\` with the present revision. No key has revision 0: \`If-Match: "0"\` never holds, while \`ifRevision: 0\` in a batch demands that the key does not exist. [Proxies that compress](../operations/gateways.md#behind-a-load-balancer-or-proxy) alter tags; \`Flotilla-Revision\` has the bare number.
- **Repeating a write:** send it with an \`Idempotency-Key\`, and the same one again when no answer came; it happens once. [More](../guides/idempotency.md)
- **Deadlines:** a request is answered within 10 s, or within \`Flotilla-Timeout-Ms\` (1 to 60,000). Streams, \`?wait\` and profiles have bounds of their own.
- **Durations:** \`ttl\` and \`expiresIn\` are in seconds. The other durations of locks and queues (\`wait\`, \`waited\`, \`delay\`, \`backoff\`, \`maxBackoff\`, \`oldestAge\`) are in milliseconds. A duration given as text carries its unit, such as \`30s\`.
- **Collections:** \`/transact\` and the routes under \`/collections/\` take only JSON, and no \`Idempotency-Key\`. A record's text passes through unchanged, and an integer in a query is never rounded. \`collection\` includes any namespace, and a restricted token needs it as a prefix, followed by \`/\`, or the prefix of the \`partition\`. Partitions, indexes and totals are declared with [\`flotilla collection\`](cli.md#flotilla-collection). [Example](../guides/python.md#a-collection)
- **Errors** are problem documents with a stable \`code\`: [errors.md](errors.md).
- **Tokens**, where they are configured: \`Authorization: Bearer TOKEN\`. Routes marked *open* need none.
- Every answer carries \`Request-Id\`, the caller's own if it sent one of up to 128 characters of \`[A-Za-z0-9._-]\`. A valid \`traceparent\` is continued.
- \`Flotilla-Request\` names the method and first path segment that the gateway received, such as \`POST /batch\`. If they are not those sent, a proxy has [replaced the response](../operations/gateways.md#error-pages).
- Answers about one key also carry \`Flotilla-Shard\`, \`Flotilla-Epoch\`, \`Flotilla-Leader\`, \`Flotilla-Revision\` and \`Server-Timing\`.`

/** What the introduction says once instead of once a route. */
const ALIASES = ['/kv64/', '/admin/nodes', '/nodes', '/console/']

const SECTIONS = [
  ['data', 'Data'],
  ['operating', 'Operating'],
] as const

export function routesPage(): string {
  const { paths, components } = describeApi('')
  const described = Object.entries(paths).filter(([path]) => !ALIASES.some((alias) => path.startsWith(alias)))
  const routes = described.flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, operation]) =>
      method === 'head'
        ? []
        : [{ title: `${method.toUpperCase()} ${path}`, operation: operation as unknown as Operation }],
    ),
  )
  const sections = SECTIONS.map(([tag, title]) => {
    const own = routes.filter(({ operation }) => operation.tags.includes(tag))
    const list = own.map((route) => [`[${code(route.title)}](#${anchor(route.title)})`, route.operation.summary])
    const details = own.map((route) => routeText(route.title, route.operation))
    return `## ${title}\n\n${table(['route', 'does'], list)}\n\n${details.join('\n')}`
  })
  const documents = Object.entries(components.schemas).map(([name, schema]) => documentText(name, schema as Schema))
  return `${MADE}

${INTRODUCTION}

${sections.join('\n')}
## Documents

Members marked \`?\` may be absent. Programs must accept members that they do not know.

\`\`\`ts
${documents.join('\n\n')}
\`\`\`
`
}

/** As GitHub makes it of a heading. */
function anchor(title: string): string {
  return title
    .toLowerCase()
    .replace(/[^\w\- ]/g, '')
    .replaceAll(' ', '-')
}

function routeText(title: string, operation: Operation): string {
  const open = operation.security.length === 0 ? ' *Open.*' : ''
  const parts = [`### ${title}`, `${operation.summary}.${open}`]
  if (operation.parameters !== undefined && operation.parameters.length > 0) {
    const rows = operation.parameters.map(({ in: where, name, required, description, schema }) => [
      code(name) + (required && where !== 'path' ? ' (required)' : ''),
      where,
      valueText(schema),
      description,
    ])
    parts.push(table(['parameter', 'in', 'value', 'meaning'], rows))
  }
  if (operation.requestBody !== undefined) {
    const { description, content } = operation.requestBody
    parts.push(`Body: ${contentText(content)}. ${description}.`)
  }
  const responses = Object.entries(operation.responses)
    .filter(([status]) => status !== 'default')
    .map(([status, { description, content = {}, headers = {} }]) => [
      status,
      description,
      contentText(content),
      Object.keys(headers)
        .filter((name) => name !== 'Request-Id')
        .map(code)
        .join(', '),
    ])
  parts.push(table(['status', 'meaning', 'body', 'headers'], responses))
  return `${parts.join('\n\n')}\n`
}

function contentText(content: Readonly<Record<string, Content>>): string {
  return Object.entries(content)
    .map(([type, { schema }]) => {
      if (schema === undefined) return code(type)
      if (type === 'application/problem+json') return '[problem](errors.md)'
      return `${code(type)}: ${schema.$ref === undefined ? code(typeText(schema)) : code(nameOf(schema.$ref))}`
    })
    .join(' or ')
}

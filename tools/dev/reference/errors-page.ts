/** Generates docs/reference/errors.md from the error table. */
import { ERROR_TABLE, type ErrorValue, PROCESS_ERRORS } from '../../../src/protocol/index.ts'
import { code, MADE, table } from './markdown.ts'

const REASONS: Readonly<Record<NonNullable<ErrorValue['reason']>, string>> = {
  'upgrade-required': 'a store or gateway lacks the request, because it has not been upgraded yet.',
  'too-many-shards': 'a watch is too wide to be resumed over HTTP.',
  'not-an-integer': 'the value to increment is not a decimal integer.',
  'out-of-range': 'an increment would exceed its bounds or the safe integer range.',
  memory: "the store's memory budget is in use.",
  paced: 'writes arrive faster than the store can save the old values for a snapshot or backup.',
  'machine-fault': 'an application state machine has a programming error.',
  'cluster-replaced': 'the call began in a cluster that another one has since replaced.',
  'lease-lost': 'the caller no longer holds its lock or job.',
  'rate-limit': 'the token has exceeded its rate.',
  'range-discarded': 'the read overlaps a range that was discarded from its snapshot.',
  'record-exists': 'the collection already has a record with this id.',
  'unique-violation': 'two records would have, or have, the same value in a unique index.',
  'invalid-record':
    'a record of a collection cannot be read, or cannot have its entries in an index that is being built.',
  'index-not-ready': 'the query names an index that has not been built.',
  'token-expired': 'the token has expired.',
  'token-revoked': 'the token was revoked.',
}

export function errorsPage(): string {
  const all = Object.entries(ERROR_TABLE).sort(([, a], [, b]) => a.httpStatus - b.httpStatus)
  const overview = all.map(([name, { httpStatus, exitCode, retryable }]) => [
    `[${code(name)}](#${name.toLowerCase()})`,
    String(httpStatus),
    String(exitCode),
    retryable ? 'yes' : 'no',
  ])
  const sections = all.map(
    ([name, { title, explanation, cure }]) => `## ${name}\n\n${title}. ${explanation}\n\n**What to do:** ${cure}\n`,
  )
  const processErrors = Object.entries(PROCESS_ERRORS).map(([name, each]) => [code(name), each.explanation, each.cure])
  return `${MADE}

# Errors

Error codes are the same in the HTTP API, the SDK and the CLI. \`flotilla explain CODE\` prints an entry of this page.

- The HTTP API returns a problem document (\`application/problem+json\`, RFC 9457) with \`code\`, \`retryable\` and
  \`outcome\`, and with \`shard\`, \`leader\` and \`hint\` where they apply.
- \`reason\`, if present, refines the code:
${Object.entries(REASONS)
  .map(([reason, meaning]) => `  - \`${reason}\`: ${meaning}`)
  .join('\n')}
- The SDK throws a \`FlotillaError\` with the same fields.
- The CLI prints the code, a message and a suggested command to standard error, and exits with the code listed below.

\`outcome\` reports the effect of a write: \`none\` (not applied, and safe to retry), \`applied\`, or \`unknown\` (possibly
applied; read the key before writing again). If the outcome is \`unknown\`, the CLI always exits with code 6.

A write with an unknown outcome can still be applied until its timeout has passed. If the network, a proxy or the broker
delays the request, it can be applied even later, and overwrite a newer value, unless it has a condition. See
[Late writes](../guides/idempotency.md#late-writes).

${table(['code', 'HTTP', 'exit code', 'retryable'], overview)}

${sections.join('\n')}
## Process errors

These codes appear in logs or when a process exits. Requests never return them.

${table(['code', 'meaning', 'what to do'], processErrors)}
`
}

/** Generates docs/reference/errors.md from the error table. */
import { ERROR_TABLE, PROCESS_ERRORS } from '../../../src/protocol/index.ts'
import { code, MADE, table } from './markdown.ts'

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
- \`reason\`, if present, refines the code: \`upgrade-required\` (a store runs an older release) or \`too-many-shards\`
  (a watch is too wide for HTTP).
- The SDK throws a \`FlotillaError\` with the same fields.
- The CLI prints the code, a message and a suggested command to standard error, and exits with the code listed below.

\`outcome\` reports the effect of a write: \`none\` (not applied, and safe to retry), \`applied\`, or \`unknown\` (possibly
applied; read the key before writing again). If the outcome is \`unknown\`, the CLI always exits with code 6.

${table(['code', 'HTTP', 'exit code', 'retryable'], overview)}

${sections.join('\n')}
## Process errors

These codes appear in logs or when a process exits. Requests never return them.

${table(['code', 'meaning', 'what to do'], processErrors)}
`
}

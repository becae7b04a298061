/** `docs/reference/errors.md`, from the table of errors. */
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

Every failure has a code, the same over HTTP, in programs and on the command line. \`flotilla explain CODE\` says what stands here.

- Over HTTP an error is a problem document (\`application/problem+json\`, RFC 9457) with \`code\`, \`retryable\`, \`outcome\`, and \`shard\`, \`leader\` and \`hint\` where they apply.
- \`reason\`, if present, refines the code: \`upgrade-required\` (a store runs an older release) or \`too-many-shards\` (a watch is too wide for HTTP).
- In a program it is a \`FlotillaError\` with the same members.
- The command line prints code, sentence and the next command to standard error, and ends with the exit code below.

\`outcome\` says what became of a write: \`none\` (nothing was done, sending it again is safe), \`applied\`, or \`unknown\` (it may have been applied: read before you write again). Where it is \`unknown\` the command line ends with 6, whatever the code.

${table(['code', 'HTTP', 'exit code', 'the same request may succeed later'], overview)}

${sections.join('\n')}
## Process errors

These codes appear in logs or when a process exits. Requests never return them.

${table(['code', 'meaning', 'what to do'], processErrors)}
`
}

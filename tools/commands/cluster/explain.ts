/**
 * `flotilla explain SUBJECT`: describes an error code (offline), or shows the placement driver's recent decisions about
 * a shard or store.
 */
import type { Command } from 'commander'
import type { DecisionDocument } from '../../../src/gateway/documents/index.ts'
import {
  type Column,
  formatDetails,
  formatTable,
  outputFormat,
  percentEncode,
  printable,
  printResult,
  UsageError,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface CodeMeaning {
  readonly code: string
  readonly title: string
  readonly explanation: string
  readonly cure: string
  readonly httpStatus: number | null
  readonly exitCode: number
  readonly retryable: boolean
}

const CODE_COLUMNS: readonly Column<CodeMeaning>[] = [
  { name: 'code', value: (meaning) => meaning.code },
  { name: 'title', value: (meaning) => meaning.title },
  { name: 'explanation', value: (meaning) => meaning.explanation },
  { name: 'cure', value: (meaning) => meaning.cure },
  { name: 'httpStatus', value: (meaning) => meaning.httpStatus },
  { name: 'exitCode', value: (meaning) => meaning.exitCode },
  { name: 'retryable', value: (meaning) => meaning.retryable },
]

const DECISION_COLUMNS: readonly Column<DecisionDocument>[] = [
  { name: 'ts', title: 'time', value: (decision) => decision.ts },
  { name: 'scheduler', value: (decision) => printable(decision.scheduler) },
  { name: 'action', value: (decision) => (decision.action === null ? null : printable(decision.action)) },
  { name: 'reason', value: (decision) => printable(decision.reason) },
  { name: 'numbers', value: (decision) => numbersText(decision) },
]

function numbersText({ numbers = {} }: DecisionDocument): string {
  const rounded = (value: unknown): unknown => (typeof value === 'number' ? Math.round(value * 100) / 100 : value)
  return Object.entries(numbers)
    .map(([name, value]) => printable(`${name}=${String(rounded(value))}`))
    .join(' ')
}

export function addExplain(parent: Command, registry: Registry): void {
  parent
    .command('explain')
    .description('explain an error code, or the placement decisions about a shard or store')
    .argument('<subject>', 'error code, shard id or store id')
    .addHelpText('after', examples('flotilla explain QUORUM_LOST', 'flotilla explain 7', 'flotilla explain s2 -o json'))
    .action(async (subject: string, _flags: object, command: Command) => {
      // Imported lazily to keep other commands fast.
      const { ERROR_TABLE, isErrorCode, isProcessErrorCode, PROCESS_ERRORS } = await import(
        '../../../src/protocol/index.ts'
      )
      const code = subject.toUpperCase().replaceAll('-', '_')
      if (isErrorCode(code)) {
        await explainCode(registry, command, { code, ...ERROR_TABLE[code] })
        return
      }
      // A single lower-case word such as "damaged" is more likely a store id.
      if (isProcessErrorCode(code) && (subject === code || code.includes('_'))) {
        const meaning = { code, ...PROCESS_ERRORS[code], httpStatus: null, exitCode: 1, retryable: false }
        await explainCode(registry, command, meaning)
        return
      }
      if (/^[A-Z][A-Z]*(_[A-Z]+)+$/.test(subject))
        throw new UsageError(
          `unknown error code ${subject}`,
          subject,
          Object.keys({ ...ERROR_TABLE, ...PROCESS_ERRORS }),
        )
      await explainDecisions(registry, command, subject)
    })
}

function explainCode({ context }: Registry, command: Command, meaning: CodeMeaning): Promise<void> {
  const retry = meaning.retryable
    ? 'may succeed; first check whether a write with an unknown outcome was applied'
    : 'will fail in the same way'
  const lines = [
    `${meaning.code}: ${meaning.title}`,
    '',
    meaning.explanation,
    meaning.cure,
    '',
    meaning.httpStatus === null
      ? 'This code appears in logs or when a process exits, never over HTTP.'
      : formatDetails([
          ['HTTP status', meaning.httpStatus],
          ['exit code', `${meaning.exitCode} (6 if the outcome of a write is unknown)`],
          ['retry', retry],
        ]),
  ]
  return printResult(context, outputFormat(command.optsWithGlobals(), context, 'json'), {
    document: meaning,
    items: [meaning],
    columns: CODE_COLUMNS,
    table: () => lines.join('\n'),
    raw: `${lines.join('\n')}\n`,
  })
}

function explainDecisions(registry: Registry, command: Command, subject: string): Promise<void> {
  const kind = /^[0-9]+$/.test(subject) ? 'shard' : 'store'
  const path = `/admin/explain?${kind}=${percentEncode(Buffer.from(subject, 'utf8'))}`
  return withSession(registry, command, async (session) => {
    const { document, text } = await session.getJson<{ readonly decisions: readonly DecisionDocument[] }>(path)
    await session.print({
      document,
      items: document.decisions,
      columns: DECISION_COLUMNS,
      table: () =>
        document.decisions.length === 0
          ? `no placement decisions about ${kind} ${printable(subject)} yet`
          : formatTable(document.decisions, DECISION_COLUMNS),
      raw: text,
    })
  })
}

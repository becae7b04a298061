/** Runs collection code for a command: its client, its progress and its errors. */
import { LIMITS } from '../../../src/base/index.ts'
import type { Client, RequestOptions } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { exitCodeOf } from '../../../src/protocol/index.ts'
import type { Progress } from '../../../src/recipes/collection/index.ts'
import { CliError, EXIT, printable, type Session } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import type { NamedCollection } from './definitions.ts'

/** Gives `work` a client in the collection's namespace. `again` is the command that resumes after an outage. */
export async function withClient<Result>(
  session: Session,
  { namespace }: NamedCollection,
  again: string | undefined,
  work: (client: Client, options: RequestOptions) => Promise<Result>,
): Promise<Result> {
  const { chosenTimeoutMs } = session
  const options =
    chosenTimeoutMs === undefined ? {} : { timeout: Math.min(chosenTimeoutMs, LIMITS.requestTimeoutMsMax) }
  await using db = session.connect()
  try {
    return await work(namespace.length === 0 ? db : db.namespace(namespace), options)
  } catch (error) {
    throw error instanceof FlotillaError ? toCliError(error, error.message, again) : error
  }
}

/** The options of a `Collection` that adopts the stored `partitionBy`. */
export function partitioning({ partitionBy }: NamedCollection): { readonly partitionBy?: string } {
  return partitionBy === undefined ? {} : { partitionBy }
}

/** Every command is idempotent, so the remedy for an outage is to run it again. */
export function toCliError(error: FlotillaError, message: string, again?: string): CliError {
  const exitCode = error.outcome === 'unknown' ? EXIT.unavailable : exitCodeOf(error)
  const next = exitCode === EXIT.unavailable ? ['flotilla status', ...(again === undefined ? [] : [again])] : []
  return new CliError(exitCode, error.code, printable(message), next, error.hint, error.reason)
}

/** The records that an error of a collection names. */
export function idsOf({ details }: FlotillaError): readonly string[] {
  return (details as { readonly ids?: readonly string[] } | undefined)?.ids ?? []
}

/** Progress costs a count of the keys, so `work` receives `onProgress` only on a terminal. `done` is a past participle. */
export async function withProgress<Result>(
  { context }: Session,
  done: string,
  work: (options: { readonly onProgress?: (progress: Progress) => void }) => Promise<Result>,
): Promise<Result> {
  const lineOf = (phase: Progress['phase']): ProgressLine => new ProgressLine(context, `${phase}: ${done}`)
  const lines: Record<Progress['phase'], ProgressLine> = {
    records: lineOf('records'),
    entries: lineOf('entries'),
    partitions: lineOf('partitions'),
  }
  let shown = Promise.resolve()
  const onProgress = (progress: Progress): void => {
    // The rate of the entries counts from the end of the records.
    if (progress.phase === 'records') lines.entries = lineOf('entries')
    shown = lines[progress.phase].show({ keys: progress.done, fraction: progress.done / progress.total })
  }
  try {
    return await work(context.stderr.isTTY === true ? { onProgress } : {})
  } finally {
    await shown
    await lines.records.clear()
  }
}

/** Prints a flat result, which is `sentence` on a terminal. */
export function printSummary(session: Session, summary: object, sentence: string): Promise<void> {
  return session.print({
    document: summary,
    items: [summary],
    columns: Object.entries(summary).map(([name, value]) => ({ name, value: () => value })),
    table: () => sentence,
    raw: `${JSON.stringify(summary)}\n`,
  })
}

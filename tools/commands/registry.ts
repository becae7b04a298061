/** The state and helpers that commands use to register themselves, open a session and set the exit code. */
import type { Command } from 'commander'
import { type Context, type Format, Session } from '../cli/index.ts'
import { explainFailure } from '../cli/release.ts'

export interface Registry {
  readonly context: Context
  /** Initially 0. A command sets it to report a failure without throwing. */
  exitCode: number
  /** Runs another command line and returns its exit code. Used by the interactive shells. */
  readonly runProgram: (words: readonly string[], context: Context) => Promise<number>
}

export type AddCommand = (parent: Command, registry: Registry) => void

/** Runs `work` with a session and always closes it. `pipeFormat` is the default format for piped output. */
export async function withSession(
  registry: Registry,
  command: Command,
  work: (session: Session) => Promise<void>,
  pipeFormat?: Format,
): Promise<void> {
  const session = new Session(command, registry.context, pipeFormat)
  try {
    await work(session)
  } catch (error) {
    throw await explainFailure(session, error)
  } finally {
    session.close()
  }
}

/** Formats the examples section of a command's help. */
export function examples(...lines: readonly string[]): string {
  return `\nExamples:\n${lines.map((line) => `  ${line}`).join('\n')}`
}

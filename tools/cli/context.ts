/** The CLI's process environment: streams, variables, clock and signals. Tests supply their own. */
import type { Readable, Writable } from 'node:stream'
import { type Clock, fileFailureCode } from '../../src/base/index.ts'
import { fileError } from './file-error.ts'

export type Signal = 'SIGINT' | 'SIGTERM' | 'SIGHUP'

export interface Context {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly stdin: Readable & { readonly isTTY?: boolean }
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly columns?: number }
  readonly stderr: Writable & { readonly isTTY?: boolean; readonly columns?: number }
  readonly clock: Clock
  /** How to start this program again, as an argument vector and as a shell command. */
  readonly self: { readonly argv: readonly string[]; readonly command: string }
  /** Installs a signal handler. Until then, signals terminate the process. */
  readonly onSignal: (handler: (signal: Signal) => void) => void
  /** Keeps a server running after its output pipe closes, and keeps a stalled log reader from blocking it. */
  readonly outliveReaders: () => void
  /** Exits immediately. */
  readonly exit: (exitCode: number) => void
}

const STDERR = 2

/**
 * Writes with backpressure, so that long output does not accumulate in memory. Rejects with `CliError` on failure,
 * except on standard error, where the failure could not be reported.
 */
export function write(stream: Writable, data: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(data, (error) => {
      if (!(error instanceof Error) || (stream as { readonly fd?: number }).fd === STDERR) resolve()
      // A closed pipe terminates the process silently.
      else if (fileFailureCode(error) !== 'EPIPE') reject(fileError('written', 'standard output', error))
    })
  })
}

/** Whether to use colours on a stream: on terminals, unless NO_COLOR says otherwise (no-color.org). */
export function isColoured(stream: { readonly isTTY?: boolean }, env: Context['env']): boolean {
  return stream.isTTY === true && (env.NO_COLOR ?? '') === '' && env.TERM !== 'dumb'
}

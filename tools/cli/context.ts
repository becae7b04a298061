/** The CLI's process environment: streams, variables, clock and signals. Tests supply their own. */
import type { Readable, Writable } from 'node:stream'
import { type Clock, fileFailureCode } from '../../src/base/index.ts'
import { fileError } from './file-error.ts'
import { forTerminal } from './printable.ts'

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
  /** Keeps a stalled log reader from blocking a server. */
  readonly outliveReaders: () => void
  /** Exits immediately. */
  readonly exit: (exitCode: number) => void
}

const STDERR = 2

/** Ends a command without an error, because the reader of its result, such as `head`, has finished. */
export class ReaderFinished extends Error {}

/**
 * Writes with backpressure, so that long output does not accumulate in memory. Rejects with `CliError` on failure,
 * except on standard error, where the failure could not be reported. Output to a closed pipe is discarded, so that the
 * command completes its work and exits with its own code. A terminal receives control characters escaped, because any
 * output may contain stored or remote text. Files and pipes receive the exact bytes.
 */
export async function write(stream: Writable, data: string | Uint8Array): Promise<void> {
  await deliver(stream, forStream(stream, data))
}

/** Like `write`, but keeps control sequences. The caller passes stored or remote text through `forTerminal`. */
export async function draw(stream: Writable, text: string): Promise<void> {
  await deliver(stream, text)
}

/** Like `write`, but rejects with `ReaderFinished` at a closed pipe. Only for a command whose sole result is its output. */
export async function writeOrEnd(stream: Writable, data: string | Uint8Array): Promise<void> {
  if (!(await deliver(stream, forStream(stream, data)))) throw new ReaderFinished()
}

function forStream(stream: Context['stdout'], data: string | Uint8Array): string | Uint8Array {
  return stream.isTTY === true ? forTerminal(data) : data
}

/** Resolves to false if the data was discarded. */
function deliver(stream: Writable, data: string | Uint8Array): Promise<boolean> {
  return new Promise((resolve, reject) => {
    stream.write(data, (error) => {
      if (!(error instanceof Error)) resolve(true)
      else if ((stream as { readonly fd?: number }).fd === STDERR || fileFailureCode(error) === 'EPIPE') resolve(false)
      else reject(fileError('written', 'standard output', error))
    })
  })
}

/** Whether to use colours on a stream: on terminals, unless NO_COLOR says otherwise (no-color.org). */
export function isColoured(stream: { readonly isTTY?: boolean }, env: Context['env']): boolean {
  return stream.isTTY === true && (env.NO_COLOR ?? '') === '' && env.TERM !== 'dumb'
}

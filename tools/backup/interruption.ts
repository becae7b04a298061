/**
 * Signal handling for backup and restore. The first signal stops at a resumable point; the second exits immediately.
 */
import { CliError, type Context, EXIT } from '../cli/index.ts'

/** Returns a function to call at each resumable point. After a signal, it throws CliError with `message`. */
export function onInterruption(context: Context, message: string): () => void {
  let isInterrupted = false
  context.onSignal(() => {
    if (isInterrupted) context.exit(EXIT.interrupted)
    isInterrupted = true
  })
  return () => {
    if (isInterrupted) throw new CliError(EXIT.interrupted, 'ABORTED', message)
  }
}

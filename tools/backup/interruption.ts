/** Signals during a backup or a restore: the first one ends the work at a point from which it can go on, the second ends the process at once. */
import { CliError, type Context, EXIT } from '../cli/index.ts'

/** The returned function is called at each such point, and throws CliError with `message` once a signal has come. */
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

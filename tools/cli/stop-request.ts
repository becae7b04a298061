/** Graceful interruption: the first signal requests a stop, and the second exits immediately. */
import { type Context, EXIT } from './index.ts'

export class StopRequest {
  isRequested = false

  constructor(context: Context) {
    context.onSignal(() => {
      if (this.isRequested) context.exit(EXIT.interrupted)
      this.isRequested = true
    })
  }
}

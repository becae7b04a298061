/** How long work that a person ends is told so: the first signal asks for the end, the second one is it. */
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

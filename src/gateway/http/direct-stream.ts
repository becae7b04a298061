/** A streamed response that is written to Node's objects directly, because the fast path has no `Response`. */
import type { Writable } from 'node:stream'
import type { ResponseStream } from './connection-adapter.ts'

export class DirectStream implements ResponseStream {
  readonly write: ResponseStream['write']
  readonly end: ResponseStream['end']
  readonly #target: Writable
  #wake: (() => void) | undefined

  /** `writer` frames the body and writes it to `target`. */
  constructor(target: Writable, writer: Pick<ResponseStream, 'write' | 'end'>) {
    this.write = writer.write
    this.end = writer.end
    this.#target = target
  }

  async drained(): Promise<boolean> {
    const target = this.#target
    if (target.writableNeedDrain)
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          target.off('drain', wake).off('close', wake)
          resolve()
        }
        this.#wake = wake
        target.on('drain', wake).on('close', wake)
      })
    return !target.destroyed
  }

  abort(): void {
    this.#target.destroy()
    // A pipelined response that has no socket yet emits no event.
    this.#wake?.()
  }
}

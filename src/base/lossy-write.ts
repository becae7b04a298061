/** Writes diagnostics to an output whose reader may stall or disappear, which must not stop the writer. */

/** The part of Node's `Writable` that is used. */
interface Output {
  readonly writableLength: number
  write(chunk: string | Uint8Array, done: (error: unknown) => void): unknown
  once(event: 'error', listener: () => void): Output
  off(event: 'error', listener: () => void): Output
}

const BUFFERED_BYTES_MAX = 16 * 1024 * 1024

function ignore(): void {}

/** Drops the whole chunk if the output is closed, or if too much is already waiting for its reader. */
export function writeOrDrop(output: Output, chunk: string | Uint8Array): void {
  if (output.writableLength >= BUFFERED_BYTES_MAX) return
  output.write(chunk, (error) => {
    // A stream calls back before it emits the error. A permanent listener would also hide the application's errors.
    if (error) output.off('error', ignore).once('error', ignore)
  })
}

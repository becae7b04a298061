/** Copies the output of the machine process to the store's own. */
import type { Readable, Writable } from 'node:stream'

const BUFFERED_BYTES_MAX = 16 * 1024 * 1024

function ignore(): void {}

/** Drops what the target cannot take, because a closed or stalled output must stop neither process. */
export function forwardOutput(source: Readable, target: Writable): void {
  // A stream calls back before it emits the error.
  const written = (error: unknown): void => {
    if (error) target.off('error', ignore).once('error', ignore)
  }
  source.on('data', (chunk) => {
    if (target.writableLength < BUFFERED_BYTES_MAX) target.write(chunk, written)
  })
}

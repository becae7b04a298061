/** An output stream that can be cut off. After an interruption, the command's writes fail instead of being printed. */
import { Writable } from 'node:stream'
import { CliError, type Context, EXIT } from '../cli/index.ts'

export interface Gate {
  readonly stream: Context['stdout']
  readonly shut: () => void
}

export function gateBefore(target: Context['stdout']): Gate {
  let isShut = false
  const stream = new Writable({
    write(chunk: Buffer, _encoding, done) {
      if (isShut) done(new CliError(EXIT.interrupted, 'ABORTED', 'interrupted'))
      else target.write(chunk, done)
    },
  })
  // The writer receives the error through its callback.
  stream.on('error', () => {})
  return {
    stream: Object.assign(stream, { isTTY: target.isTTY === true }),
    shut: () => {
      isShut = true
    },
  }
}

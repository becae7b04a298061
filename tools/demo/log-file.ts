/** A size-limited log file. When full, it is renamed with the suffix `.1`, replacing the previous rotated file. */
import { createWriteStream, openSync, renameSync, statSync, type WriteStream } from 'node:fs'

const FILE_BYTES_MAX_DEFAULT = 8 * 1024 * 1024

export class LogFile {
  readonly #path: string
  readonly #onError: (error: Error) => void
  readonly #bytesMax: number
  #stream: WriteStream
  #bytes: number

  /** Opens the file for appending, and throws if that fails. Later errors go to `onError`. */
  constructor(path: string, onError: (error: Error) => void, bytesMax = FILE_BYTES_MAX_DEFAULT) {
    this.#path = path
    this.#onError = onError
    this.#bytesMax = bytesMax
    this.#bytes = sizeOf(path)
    this.#stream = this.#open()
  }

  write(text: string): void {
    if (this.#bytes >= this.#bytesMax) this.#rotate()
    this.#bytes += Buffer.byteLength(text)
    this.#stream.write(text)
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.#stream.end(resolve))
  }

  #rotate(): void {
    const full = this.#stream
    this.#bytes = 0
    try {
      renameSync(this.#path, `${this.#path}.1`)
      this.#stream = this.#open()
      // Buffered data goes to the renamed file, because the stream writes through its descriptor.
      full.end()
    } catch (error) {
      // Keep logging, and retry the rotation after another `bytesMax` bytes.
      this.#onError(error as Error)
    }
  }

  #open(): WriteStream {
    const stream = createWriteStream(this.#path, { fd: openSync(this.#path, 'a') })
    stream.on('error', this.#onError)
    return stream
  }
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0
}

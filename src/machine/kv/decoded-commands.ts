/**
 * A FIFO cache that avoids decoding each command twice, for `needs` and for `apply`. Commands are applied in the order
 * of their `needs` calls. `needs` may be repeated for a command that had to wait for earlier ones.
 */
import { decodeKvCommand } from './command.ts'

export type DecodedCommand = ReturnType<typeof decodeKvCommand>

interface Waiting {
  readonly command: Uint8Array
  readonly decoded: DecodedCommand
}

export class DecodedCommands {
  /** Oldest first. Slots before `#next` are consumed. */
  readonly #waiting: (Waiting | undefined)[] = []
  #next = 0

  /** Decodes a command for `needs` and caches it. */
  ahead(command: Uint8Array): DecodedCommand {
    const last = this.#waiting.at(-1)
    if (last?.command === command) return last.decoded
    const decoded = decodeKvCommand(command)
    this.#waiting.push({ command, decoded })
    return decoded
  }

  /** Returns the decoded command for `apply`, decoding it on a cache miss. */
  take(command: Uint8Array): DecodedCommand {
    while (this.#next < this.#waiting.length) {
      const waiting = this.#waiting[this.#next]
      this.#waiting[this.#next++] = undefined
      if (this.#next === this.#waiting.length) {
        this.#waiting.length = 0
        this.#next = 0
      }
      if (waiting?.command === command) return waiting.decoded
    }
    return decodeKvCommand(command)
  }
}

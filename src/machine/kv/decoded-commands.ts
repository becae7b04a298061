/**
 * Commands that were decoded to learn what they read, until they are applied: a machine is asked both questions about each, and decoding is much of either answer. Commands are applied in the order in which
 * they were asked about; about some it is asked again, because something else had to be applied before. The machine owns one.
 */
import { shorten } from '../../base/index.ts'
import { decodeKvCommand } from './command.ts'

export type DecodedCommand = ReturnType<typeof decodeKvCommand>

interface Waiting {
  readonly command: Uint8Array
  readonly decoded: DecodedCommand
}

export class DecodedCommands {
  /** Oldest first; those before `#next` are gone. */
  readonly #waiting: (Waiting | undefined)[] = []
  #next = 0

  /** Asked about for what it reads. */
  ahead(command: Uint8Array): DecodedCommand {
    const last = this.#waiting.at(-1)
    if (last?.command === command) return last.decoded
    const decoded = decodeKvCommand(command)
    this.#waiting.push({ command, decoded })
    return decoded
  }

  /** It is applied now, whether anybody has asked before or not. */
  take(command: Uint8Array): DecodedCommand {
    while (this.#next < this.#waiting.length) {
      const waiting = this.#waiting[this.#next]
      this.#waiting[this.#next++] = undefined
      if (this.#next === this.#waiting.length) {
        shorten(this.#waiting, 0)
        this.#next = 0
      }
      if (waiting?.command === command) return waiting.decoded
    }
    return decodeKvCommand(command)
  }
}

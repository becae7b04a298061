/**
 * A data directory's record of its cluster, in the files `cluster.0` and `cluster.1`:
 *
 *   { format: 1, identity, founders: [incarnation, ...] }
 *
 * A lost record is harmless, because a directory with data can prove its membership again.
 */
import { SerialQueue } from '../../base/index.ts'
import type { SmallRecord } from '../../storage/index.ts'

const FORMAT = 1

export class ClusterRecord {
  identity = ''
  founders: readonly string[] = []
  readonly #file: SmallRecord | undefined
  readonly #writes = new SerialQueue()
  #savedText: string

  /** An in-memory store has no `file`. A record in an unknown format is ignored. */
  constructor(file: SmallRecord | undefined) {
    this.#file = file
    const { format, identity, founders } = JSON.parse(file?.read() ?? '{}') as Readonly<Record<string, unknown>>
    if (format === FORMAT && typeof identity === 'string' && Array.isArray(founders)) {
      this.identity = identity
      this.founders = founders.map(String)
    }
    this.#savedText = this.#text()
  }

  /** Writes any change. Rejects if the write fails, in which case the next call repeats it. */
  save(): Promise<void> {
    return this.#writes.run(async () => {
      const text = this.#text()
      if (text !== this.#savedText) await this.#file?.write(text)
      this.#savedText = text
    })
  }

  /** Resolves when no write is in progress. */
  async settled(): Promise<void> {
    await this.#writes.settled()
  }

  #text(): string {
    return JSON.stringify({ format: FORMAT, identity: this.identity, founders: this.founders })
  }
}

/**
 * A small, frequently rewritten durable record. Writes alternate between two checksummed files, so a torn or corrupt
 * one leaves the previous value. Files are overwritten in place, which also works on a full disk.
 *
 * A file has the line `<order> <crc32 of order and text> <text length>`, then the text. Any remaining bytes are
 * ignored.
 */
import { Buffer } from 'node:buffer'
import fs from 'node:fs'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { engineError } from '../engines/engine-error.ts'
import { type Ownership, openFile, syncDirectory } from '../files/index.ts'

export interface SmallRecord {
  /** The newest valid text, if any. */
  read(): string | undefined
  /**
   * Durable on resolution; calls must not overlap. On DataStoreError DISK_FULL or IO_ERROR, the previous text remains.
   */
  write(text: string): Promise<void>
}

const FIRST_LINE = /^(\d{1,15}) ([0-9a-f]{8}) (\d{1,9})$/
/** The space preallocated for a new file. */
const PREALLOCATED_BYTES = 4096

interface Slot {
  readonly order: number
  readonly text: string
}

export class FileRecord implements SmallRecord {
  readonly #directory: string
  readonly #name: string
  readonly #ownership: Ownership | undefined
  #order: number
  #newest: string | undefined

  /** Keeps `<name>.0` and `<name>.1` in `directory`, which exists. */
  constructor(directory: string, name: string, ownership?: Ownership) {
    this.#ownership = ownership
    this.#directory = directory
    this.#name = name
    const [newest] = [this.#slot(0), this.#slot(1)]
      .filter((slot) => slot !== undefined)
      .sort((one, other) => other.order - one.order)
    this.#order = newest?.order ?? 0
    this.#newest = newest?.text
  }

  read(): string | undefined {
    return this.#newest
  }

  async write(text: string): Promise<void> {
    const order = this.#order + 1
    const body = Buffer.from(text)
    const bytes = Buffer.concat([Buffer.from(`${order} ${checksum(order, body)} ${body.length}\n`), body])
    try {
      await this.#overwrite(this.#file(order % 2), bytes)
    } catch (error) {
      throw engineError(error, `write ${this.#file(order % 2)}`)
    }
    this.#order = order
    this.#newest = text
  }

  async #overwrite(file: string, bytes: Uint8Array): Promise<void> {
    const loss = await this.#ownership?.check()
    if (loss !== undefined) throw loss
    const isNew = !fs.existsSync(file)
    const handle = await openFile(file, isNew ? 'w' : 'r+')
    try {
      if (isNew) await handle.write(Buffer.alloc(PREALLOCATED_BYTES), 0, PREALLOCATED_BYTES, 0)
      // Unlike `write`, this fails if the disk has room for only a part.
      await handle.writeFile(bytes)
      await handle.datasync()
    } finally {
      await handle.close()
    }
    if (isNew) syncDirectory(this.#directory)
  }

  #file(slot: number): string {
    return path.join(this.#directory, `${this.#name}.${slot}`)
  }

  #slot(slot: number): Slot | undefined {
    let bytes: Buffer
    try {
      bytes = fs.readFileSync(this.#file(slot))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw error
    }
    const end = bytes.indexOf('\n')
    const [, order, sum, length] = FIRST_LINE.exec(bytes.subarray(0, Math.max(0, end)).toString('latin1')) ?? []
    const body = bytes.subarray(end + 1, end + 1 + Number(length))
    return sum === checksum(Number(order), body) ? { order: Number(order), text: body.toString('utf8') } : undefined
  }
}

function checksum(order: number, body: Uint8Array): string {
  return crc32(body, crc32(`${order}`))
    .toString(16)
    .padStart(8, '0')
}

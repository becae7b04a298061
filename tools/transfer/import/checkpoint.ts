/**
 * How far an import has come, in a small file beside the one that is imported, or under the person's own folder for such notes where that cannot be written. It is written
 * anew after every batch that the cluster has acknowledged, so an import that was killed repeats at most the one batch that was on its way, and that one is compared first.
 */
import { createHash } from 'node:crypto'
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileFailure, fileFailureCode, isCount } from '../../../src/base/index.ts'
import { type Context, fileError, UsageError } from '../../cli/index.ts'
import { stateFolder } from '../../cli/state-folder.ts'

export interface Checkpoint {
  /** Of the file that is imported. */
  readonly size: number
  /** Everything before this byte is imported. */
  readonly offset: number
  readonly lines: number
  readonly keys: number
}

export class CheckpointFile {
  /** In the order of preference. */
  readonly #places: readonly string[]
  readonly #size: number
  /** Undefined when it can be written nowhere. */
  #place: string | undefined
  /** Why it cannot be written beside the file. */
  #refusal = ''

  /** `size` is that of `imported`, in bytes. */
  constructor(imported: string, size: number, env: Context['env']) {
    const notes = stateFolder(env)
    const name = createHash('sha256').update(path.resolve(imported)).digest('hex').slice(0, 16)
    this.#places = [
      `${imported}.progress`,
      ...(notes === undefined ? [] : [path.join(notes, `import-${name}.progress`)]),
    ]
    this.#place = this.#places[0]
    this.#size = size
  }

  /** Where it is now. */
  get path(): string {
    return this.#place ?? ''
  }

  /** Undefined when there is none. Rejects with UsageError when it belongs to other content. */
  async read(): Promise<Checkpoint | undefined> {
    for (const place of this.#places) {
      const text = await readIfThere(place)
      if (text === undefined) continue
      const checkpoint = parse(text)
      if (checkpoint === undefined || checkpoint.size !== this.#size || checkpoint.offset > checkpoint.size)
        throw new UsageError(`${place} belongs to another file; without it the import starts over`)
      this.#place = place
      return checkpoint
    }
    return undefined
  }

  /** False when there is no place left for it; `refusal` says why. Nothing is tried again then. */
  async write(checkpoint: Omit<Checkpoint, 'size'>): Promise<boolean> {
    while (this.#place !== undefined) {
      const refusal = await this.#writeTo(this.#place, checkpoint)
      if (refusal === undefined) return true
      this.#refusal ||= refusal
      // What stands there would be an old word beside a new one.
      await rm(this.#place, { force: true }).catch(() => {})
      this.#place = this.#places[this.#places.indexOf(this.#place) + 1]
    }
    return false
  }

  get refusal(): string {
    return this.#refusal
  }

  async remove(): Promise<void> {
    if (this.#place !== undefined) await rm(this.#place, { force: true })
  }

  /** Why not, or undefined. */
  async #writeTo(place: string, checkpoint: Omit<Checkpoint, 'size'>): Promise<string | undefined> {
    // Renamed, so that a crash leaves the old one or the new one.
    const temporary = `${place}.new`
    try {
      if (place !== this.#places[0]) await mkdir(path.dirname(place), { recursive: true, mode: 0o700 })
      await writeFile(temporary, JSON.stringify({ size: this.#size, ...checkpoint }))
      await rename(temporary, place)
      return undefined
    } catch (error) {
      if (fileFailureCode(error) === undefined) throw error
      await rm(temporary, { force: true }).catch(() => {})
      return `${place} cannot be written: ${fileFailure(error)}`
    }
  }
}

async function readIfThere(file: string): Promise<string | undefined> {
  try {
    return await readFile(file, 'utf8')
  } catch (error) {
    const code = fileFailureCode(error)
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
    throw fileError('read', file, error)
  }
}

function parse(text: string): Checkpoint | undefined {
  try {
    const { size, offset, lines, keys } = JSON.parse(text) as Partial<Record<keyof Checkpoint, unknown>>
    if (!isCount(size) || !isCount(offset) || !isCount(lines) || !isCount(keys)) return undefined
    return { size, offset, lines, keys }
  } catch {
    // Somebody else's file.
    return undefined
  }
}

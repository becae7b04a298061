/**
 * The checkpoint of an import, stored next to the input file or, if that fails, in the user's state directory. It is
 * updated after every acknowledged batch, so a killed import repeats at most one batch, which it compares before
 * writing.
 */
import { createHash } from 'node:crypto'
import { mkdir, readFile, rename, rm } from 'node:fs/promises'
import path from 'node:path'
import { fileFailure, fileFailureCode, isCount } from '../../../src/base/index.ts'
import { writePrivateFile } from '../../../src/storage/files/index.ts'
import { type Context, fileError, UsageError } from '../../cli/index.ts'
import { stateFolder } from '../../cli/state-folder.ts'

export interface Checkpoint {
  /** The size of the input file in bytes. */
  readonly size: number
  /** All input before this byte offset has been imported. */
  readonly offset: number
  readonly lines: number
  readonly keys: number
  /** The ids of the target. Empty if the stored checkpoint has none. */
  readonly cluster: readonly string[]
  /** The digest of the input file, and the `--if-absent` flag. A stored checkpoint may lack both. */
  readonly sha256: string | undefined
  readonly ifAbsent: boolean
  /** The wall time from which `expiresIn` counts. A stored checkpoint may lack it. */
  readonly startedMs: number | undefined
}

export class CheckpointFile {
  /** Candidate paths, in order of preference. */
  readonly #paths: readonly string[]
  readonly #size: number
  /** Undefined if no candidate path is writable. */
  #path: string | undefined
  /** The first write error. */
  #writeError = ''

  /** `size` is the size of the input file in bytes. */
  constructor(imported: string, size: number, env: Context['env']) {
    const notes = stateFolder(env)
    const name = createHash('sha256').update(path.resolve(imported)).digest('hex').slice(0, 16)
    this.#paths = [
      `${imported}.progress`,
      ...(notes === undefined ? [] : [path.join(notes, `import-${name}.progress`)]),
    ]
    this.#path = this.#paths[0]
    this.#size = size
  }

  get path(): string {
    return this.#path ?? ''
  }

  /** Returns undefined if there is no checkpoint. Rejects with UsageError if it does not match the input. */
  async read(): Promise<Checkpoint | undefined> {
    for (const place of this.#paths) {
      const text = await readIfThere(place)
      if (text === undefined) continue
      const checkpoint = parse(text)
      if (checkpoint === undefined || checkpoint.size !== this.#size || checkpoint.offset > checkpoint.size)
        throw new UsageError(`${place} belongs to another file; delete it to start over`)
      this.#path = place
      return checkpoint
    }
    return undefined
  }

  /** Returns false if no path is writable, with the reason in `writeError`. Failed paths are not retried. */
  async write(checkpoint: Omit<Checkpoint, 'size'>): Promise<boolean> {
    while (this.#path !== undefined) {
      const rejection = await this.#writeTo(this.#path, checkpoint)
      if (rejection === undefined) return true
      this.#writeError ||= rejection
      // Remove the stale checkpoint, which would take precedence over the one at the next path.
      await rm(this.#path, { force: true }).catch(() => {})
      this.#path = this.#paths[this.#paths.indexOf(this.#path) + 1]
    }
    return false
  }

  get writeError(): string {
    return this.#writeError
  }

  async remove(): Promise<void> {
    if (this.#path !== undefined) await rm(this.#path, { force: true })
  }

  /** Returns an error message, or undefined on success. */
  async #writeTo(place: string, checkpoint: Omit<Checkpoint, 'size'>): Promise<string | undefined> {
    // Write and rename, so that the update is atomic.
    const temporary = `${place}.new`
    try {
      if (place !== this.#paths[0]) await mkdir(path.dirname(place), { recursive: true, mode: 0o700 })
      await writePrivateFile(temporary, JSON.stringify({ size: this.#size, ...checkpoint }))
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
    const {
      size,
      offset,
      lines,
      keys,
      cluster = [],
      sha256,
      ifAbsent,
      startedMs,
    } = JSON.parse(text) as Partial<Record<keyof Checkpoint, unknown>>
    if (!isCount(size) || !isCount(offset) || !isCount(lines) || !isCount(keys)) return undefined
    if (sha256 !== undefined && typeof sha256 !== 'string') return undefined
    if (startedMs !== undefined && typeof startedMs !== 'number') return undefined
    return Array.isArray(cluster)
      ? { size, offset, lines, keys, cluster, sha256, ifAbsent: ifAbsent === true, startedMs }
      : undefined
  } catch {
    // The file is not a checkpoint.
    return undefined
  }
}

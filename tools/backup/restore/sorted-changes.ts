/** An external merge sort that reduces a log of any size to one change per key. */
import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Key } from '../../../shard-map/index.ts'
import { type Change, ChangePacker, changesIn, combine, sizeOfChange } from '../log/changes.ts'

const RUN_BYTES = 64 * 1024 * 1024
/** The approximate heap size of a map entry and its objects. */
const ENTRY_BYTES = 300
/** A merge holds one block of each run, so this many runs are merged into one. */
const RUNS_MAX = 128

/** The blocks of one sorted run in the temporary file. */
type Run = readonly { readonly position: number; readonly bytes: number }[]
type Changes = AsyncGenerator<Change, undefined>

export class SortedChanges {
  readonly #runBytes: number
  readonly #recent = new Map<Key, Change>()
  #recentBytes = 0
  /** Oldest first. */
  #runs: Run[] = []
  #file: Promise<FileHandle> | undefined
  #fileBytes = 0

  constructor(runBytes = RUN_BYTES) {
    this.#runBytes = runBytes
  }

  /** Takes changes in the order of the log. */
  async add(changes: readonly Change[]): Promise<void> {
    for (const change of changes) {
      const earlier = this.#recent.get(change.key)
      // Copy the value, which would otherwise keep its whole block in memory.
      const combined = combine(
        earlier,
        change.kind === 'put' ? { ...change, value: new Uint8Array(change.value) } : change,
      )
      this.#recent.set(change.key, combined)
      this.#recentBytes += sizeOfChange(combined) + (earlier === undefined ? ENTRY_BYTES : -sizeOfChange(earlier))
    }
    if (this.#recentBytes < this.#runBytes) return
    if (this.#runs.length < RUNS_MAX) this.#runs.push(await this.#spill(this.#readRecent()))
    else this.#runs = [await this.#spill(this.read())]
    this.#recent.clear()
    this.#recentBytes = 0
  }

  /** Yields the combined change of each key, in key order. */
  read(): Changes {
    return mergeAll([...this.#runs.map((run) => this.#readRun(run)), this.#readRecent()])
  }

  async close(): Promise<void> {
    await (await this.#file)?.close()
  }

  async *#readRecent(): Changes {
    yield* [...this.#recent.values()].sort((one, other) => (one.key < other.key ? -1 : 1))
  }

  async *#readRun(run: Run): Changes {
    const file = await this.#open()
    for (const { position, bytes } of run) {
      const { buffer } = await file.read(Buffer.alloc(bytes), 0, bytes, position)
      for await (const changes of changesIn(buffer)) yield* changes
    }
  }

  async #spill(changes: Changes): Promise<Run> {
    const file = await this.#open()
    const run: Run[number][] = []
    for await (const block of blocksOf(changes)) {
      await file.appendFile(block)
      run.push({ position: this.#fileBytes, bytes: block.length })
      this.#fileBytes += block.length
    }
    return run
  }

  #open(): Promise<FileHandle> {
    this.#file ??= anonymousFile()
    return this.#file
  }
}

/** The file is unlinked at once, so that a killed restore leaves no data behind. */
async function anonymousFile(): Promise<FileHandle> {
  const name = path.join(tmpdir(), `flotilla-restore-${randomUUID()}`)
  const file = await open(name, 'ax+', 0o600)
  await rm(name)
  return file
}

async function* blocksOf(changes: Changes): AsyncGenerator<Buffer> {
  const packer = new ChangePacker()
  for await (const change of changes) {
    const block = packer.add(change)
    if (block !== undefined) yield block
  }
  const last = packer.flush()
  if (last !== undefined) yield last
}

/** Takes at least one run, oldest first. */
function mergeAll(runs: readonly Changes[]): Changes {
  const [first, second] = runs
  if (first !== undefined && second === undefined) return first
  const half = runs.length >> 1
  return merge(mergeAll(runs.slice(0, half)), mergeAll(runs.slice(half)))
}

async function* merge(older: Changes, newer: Changes): Changes {
  let old = (await older.next()).value
  for await (const change of newer) {
    for (; old !== undefined && old.key < change.key; old = (await older.next()).value) yield old
    if (old?.key !== change.key) yield change
    else {
      yield combine(old, change)
      old = (await older.next()).value
    }
  }
  for (; old !== undefined; old = (await older.next()).value) yield old
}

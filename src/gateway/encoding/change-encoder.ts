/**
 * Encodes the data of watch events as JSON, once for all streams of a gateway.
 *
 * Encodings are cached by key and revision, because a watch that catches up or scans has its own copy of a change. A
 * revision can be used again after a recovery, so a hit also compares the values. The cache has two generations, and
 * drops the older one when the newer is full, and every few seconds.
 *
 * A large change is encoded in chunks as the fastest stream needs them. A stream refers to the cache only by number, so
 * a stalled one retains a single chunk, and encodes the rest itself if the cache has dropped it.
 */
import type { Clock, Timer } from '../../base/index.ts'
import type { WatchEvent } from '../../router/index.ts'
import { jsonKey, jsonValue } from './json-bytes.ts'
import { inChunks, objectPieces, SLICE_BYTES } from './pieces.ts'

const GENERATION_MS = 5_000
/** The memory of an entry without its key, values and encoding. */
const ENTRY_BYTES = 400

/** The fields of an event that do not depend on the watch. */
export type ChangeData = { readonly key: string } & {
  readonly [Field in 'revision' | 'value' | 'previous' | 'expired']: WatchEvent[Field] | undefined
}

interface Entry {
  readonly number: number
  readonly change: ChangeData
  /** The whole text of a small change, or the chunks of a large one that have been encoded. */
  readonly encoded: string | { readonly chunks: Uint8Array[]; readonly rest: Iterator<string> }
  bytes: number
}

export class ChangeEncoder {
  readonly #clock: Clock
  readonly #generationBytes: number
  #newer = new Map<string, Entry>()
  #older = new Map<string, Entry>()
  #newerBytes = 0
  #entries = 0
  #timer: Timer | undefined

  /** The cache holds at most `bytesMax` and two changes. */
  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock
    this.#generationBytes = bytesMax / 2
  }

  /** Returns text, or chunks for a large change. Callers must not modify them. Only a shared change is cached. */
  encode(change: ChangeData, isShared: boolean): string | Iterator<string | Uint8Array> {
    const { key, revision, value, previous } = change
    const valueBytes = (value?.length ?? 0) + (previous?.length ?? 0)
    const isSmall = valueBytes <= SLICE_BYTES
    if (!isShared) return isSmall ? textOf(change) : chunksOf(change)
    const name = `${revision} ${value === undefined ? 0 : 1}${previous === undefined ? 0 : 1}${key}`
    let entry = this.#find(name)
    if (entry === undefined || !isSame(entry.change, change)) {
      const encoded = isSmall ? textOf(change) : { chunks: [], rest: chunksOf(change) }
      const textBytes = typeof encoded === 'string' ? 2 * encoded.length : 0
      const bytes = ENTRY_BYTES + 2 * key.length + valueBytes + textBytes
      entry = { number: this.#entries++, change, encoded, bytes }
      this.#keep(name, entry, bytes)
    }
    return typeof entry.encoded === 'string' ? entry.encoded : this.#read(name, entry.number, change)
  }

  *#read(name: string, number: number, change: ChangeData): Generator<string | Uint8Array> {
    let sent = 0
    for (; ; sent++) {
      const chunk = this.#chunk(name, number, sent)
      if (chunk === 'end') return
      if (chunk === 'dropped') break
      yield chunk
    }
    for (const chunk of chunksOf(change)) if (sent-- <= 0) yield chunk
  }

  #chunk(name: string, number: number, index: number): Uint8Array | 'end' | 'dropped' {
    const entry = this.#find(name)
    if (entry?.number !== number || typeof entry.encoded === 'string') return 'dropped'
    const { chunks, rest } = entry.encoded
    const known = chunks[index]
    if (known !== undefined) return known
    const next = rest.next()
    if (next.done === true) return 'end'
    const chunk = Buffer.from(next.value)
    chunks.push(chunk)
    entry.bytes += chunk.length
    this.#keep(name, entry, chunk.length)
    return chunk
  }

  /** Moves the entry to the newer generation. */
  #find(name: string): Entry | undefined {
    const recent = this.#newer.get(name)
    if (recent !== undefined) return recent
    const entry = this.#older.get(name)
    if (entry !== undefined) this.#keep(name, entry, entry.bytes)
    return entry
  }

  /** `addedBytes` are those that the newer generation has not counted yet. */
  #keep(name: string, entry: Entry, addedBytes: number): void {
    this.#newerBytes += addedBytes
    if (this.#newerBytes > this.#generationBytes) {
      this.#rotate()
      this.#newerBytes = entry.bytes
    }
    this.#newer.set(name, entry)
    this.#timer ??= this.#clock.after(GENERATION_MS, () => this.#expire())
  }

  #rotate(): void {
    this.#older = this.#newer
    this.#newer = new Map()
    this.#newerBytes = 0
  }

  #expire(): void {
    this.#rotate()
    this.#timer = this.#older.size > 0 ? this.#clock.after(GENERATION_MS, () => this.#expire()) : undefined
  }
}

function isSame(one: ChangeData, other: ChangeData): boolean {
  return one.expired === other.expired && areEqual(one.value, other.value) && areEqual(one.previous, other.previous)
}

function areEqual(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return one === other || (one !== undefined && other !== undefined && Buffer.compare(one, other) === 0)
}

function textOf({ key, revision, value, previous, expired }: ChangeData): string {
  const named = jsonKey(key)
  const encoded = value && jsonValue(value)
  return JSON.stringify({
    key: named.key,
    keyEncoding: named.keyEncoding,
    value: encoded?.value,
    encoding: encoded?.encoding,
    revision,
    previous: previous && jsonValue(previous),
    expired,
  })
}

function chunksOf({ key, revision, value, previous, expired }: ChangeData): Generator<string> {
  return inChunks(
    objectPieces({ ...jsonKey(key), value, revision, previous: previous && { value: previous }, expired }),
  )
}

/**
 * A store's bounded, queryable event history: segments of JSON lines, deleted oldest first. Writes are not synced,
 * because the data is only diagnostic. A crash can leave a partial last line, which readers skip.
 *
 *     events/000000000001.jsonl    one event per line, oldest first; the highest number is the active segment
 */
import { appendFile, mkdir, readdir, readFile, rm, stat, truncate } from 'node:fs/promises'
import path from 'node:path'
import { SinceSearch } from '../since-search.ts'
import type { Event, EventFilter, EventOutput } from './event.ts'
import { passes } from './filter.ts'

export interface EventHistoryOptions {
  /** If undefined, events are kept only in memory. */
  readonly directory: string | undefined
  /** Returns the time in Unix milliseconds. */
  readonly wallMs: () => number
  readonly segmentBytes?: number
  readonly segmentsMax?: number
  /** The number of events kept if there is no directory. */
  readonly memoryMax?: number
}

export const SEGMENT_BYTES = 1024 * 1024
/** Holds about 100,000 events. */
const SEGMENTS_MAX = 32
const MEMORY_MAX = 2_000
const SEGMENT_NAME = /^(\d{12})\.jsonl$/
const NEWLINE = 0x0a
/** Extracts the timestamp without parsing the whole line. */
const TIME = /"ts":"([^"]+)"/

interface Position {
  readonly segment: number
  readonly line: number
}

const OLDEST: Position = { segment: 0, line: 0 }

export class EventHistory implements EventOutput {
  readonly name = 'history'
  readonly #directory: string | undefined
  readonly #wallMs: () => number
  readonly #segmentBytes: number
  readonly #segmentsMax: number
  readonly #memoryMax: number
  readonly #memory: Event[] = []
  /** Segment numbers in ascending order. The last is active. */
  #segments: number[] = []
  /** Lazily cached maximum timestamp of each full segment. */
  readonly #latestMs = new Map<number, number>()
  #bytes = 0
  #writing: Promise<void> = Promise.resolve()

  private constructor(options: EventHistoryOptions) {
    this.#directory = options.directory
    this.#wallMs = options.wallMs
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES
    this.#segmentsMax = Math.max(1, options.segmentsMax ?? SEGMENTS_MAX)
    this.#memoryMax = options.memoryMax ?? MEMORY_MAX
  }

  /** Opens or creates the history. Rejects with a file system error if the directory is unusable. */
  static async open(options: EventHistoryOptions): Promise<EventHistory> {
    const history = new EventHistory(options)
    if (options.directory !== undefined) await history.#begin(options.directory)
    return history
  }

  write(events: readonly Event[]): void | Promise<void> {
    if (this.#directory === undefined) {
      this.#memory.push(...events)
      this.#memory.splice(0, Math.max(0, this.#memory.length - this.#memoryMax))
      return
    }
    const text = events.map((event) => `${JSON.stringify(event)}\n`).join('')
    const written = this.#append(this.#directory, Buffer.from(text))
    // Readers only wait for completion. The bus handles a failure.
    this.#writing = written.catch(() => {})
    return written
  }

  /** Returns the newest `limit` matching events, newest first. */
  async query(filter: EventFilter, limit: number): Promise<Event[]> {
    const found: Event[] = []
    let awaitedId = filter.beforeId
    const take = (event: Event): boolean => {
      if (awaitedId === undefined && passes(event, filter)) found.push(event)
      if (event.id === awaitedId) awaitedId = undefined
      return found.length < limit
    }
    const { sinceMs } = filter
    if (this.#directory === undefined) {
      const first = sinceMs === undefined ? 0 : this.#bufferedSince(sinceMs)
      for (let i = this.#memory.length - 1; i >= first && take(this.#memory[i] as Event); i--);
      return found
    }
    await this.#writing
    const first = sinceMs === undefined ? OLDEST : await this.#since(sinceMs)
    if (first === undefined) return found
    for (const segment of this.#segments.filter((each) => each >= first.segment).reverse()) {
      const text = await readSegment(this.#file(segment))
      if (awaitedId !== undefined && !text.includes(awaitedId)) continue
      const lines = text.split('\n')
      const end = segment === first.segment ? first.line : 0
      for (let i = lines.length - 1; i >= end; i--) {
        const event = parseLine(lines[i] as string)
        if (event !== undefined && !take(event)) return found
      }
    }
    return found
  }

  async close(): Promise<void> {
    await this.#writing
  }

  #bufferedSince(sinceMs: number): number {
    const search = new SinceSearch<number>(sinceMs, this.#wallMs())
    this.#memory.some(({ ts }, position) => search.visit(position, Date.parse(ts)))
    return search.position ?? this.#memory.length
  }

  /** Returns the position of the first event since the given time, if any. Skips segments known to be older. */
  async #since(sinceMs: number): Promise<Position | undefined> {
    const search = new SinceSearch<Position>(sinceMs, this.#wallMs())
    for (const segment of [...this.#segments]) {
      const knownMs = this.#latestMs.get(segment)
      if (knownMs !== undefined && knownMs < sinceMs) {
        search.visit({ segment, line: 0 }, knownMs)
        continue
      }
      const isFull = segment !== this.#segments.at(-1)
      let latestMs = Number.NEGATIVE_INFINITY
      for (const [line, text] of (await this.#lines(segment)).entries()) {
        const wallMs = Date.parse(TIME.exec(text)?.[1] ?? '')
        if (Number.isNaN(wallMs)) continue
        if (search.visit({ segment, line }, wallMs)) return search.position
        latestMs = Math.max(latestMs, wallMs)
      }
      if (isFull) this.#latestMs.set(segment, latestMs)
    }
    return search.position
  }

  async #lines(segment: number): Promise<string[]> {
    return (await readSegment(this.#file(segment))).split('\n')
  }

  async #begin(directory: string): Promise<void> {
    await mkdir(directory, { recursive: true })
    const numbers = (await readdir(directory)).flatMap((name) => {
      const match = SEGMENT_NAME.exec(name)
      return match === null ? [] : [Number(match[1])]
    })
    this.#segments = numbers.sort((a, b) => a - b)
    const last = this.#segments.at(-1)
    if (last === undefined) {
      this.#segments = [1]
      return
    }
    const file = this.#file(last)
    const bytes = await readFile(file)
    // Remove a partial line, which would otherwise corrupt the next one.
    this.#bytes = bytes.lastIndexOf(NEWLINE) + 1
    if (this.#bytes < bytes.length) await truncate(file, this.#bytes)
    await this.#forget()
  }

  async #append(directory: string, bytes: Buffer): Promise<void> {
    await this.#writing
    if (this.#bytes > 0 && this.#bytes + bytes.length > this.#segmentBytes) {
      this.#segments.push((this.#segments.at(-1) ?? 0) + 1)
      this.#bytes = 0
      await this.#forget()
    }
    const file = this.#file(this.#segments.at(-1) ?? 1)
    try {
      await appendFile(file, bytes)
      this.#bytes += bytes.length
    } catch (error) {
      // Prepare for the next write: the directory may have been deleted, or a partial line written. A data directory
      // that has been removed is not created again.
      await mkdir(directory).catch(() => {})
      this.#bytes = await cutTornLine(file)
      throw error
    }
  }

  async #forget(): Promise<void> {
    while (this.#segments.length > this.#segmentsMax) {
      const oldest = this.#segments.shift() as number
      this.#latestMs.delete(oldest)
      await rm(this.#file(oldest), { force: true })
    }
  }

  #file(segment: number): string {
    return path.join(this.#directory ?? '', `${String(segment).padStart(12, '0')}.jsonl`)
  }
}

async function cutTornLine(file: string): Promise<number> {
  const text = await readSegment(file)
  const bytes = Buffer.byteLength(text.slice(0, text.lastIndexOf('\n') + 1))
  if (text !== '' && bytes < (await stat(file)).size) await truncate(file, bytes)
  return bytes
}

/** Returns an empty string if rotation has deleted the file. */
async function readSegment(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
    throw error
  }
}

/** Returns undefined for a partial or corrupt line. */
function parseLine(line: string): Event | undefined {
  if (line === '') return undefined
  try {
    const event = JSON.parse(line) as Partial<Event> | null
    if (typeof event?.type !== 'string' || typeof event.ts !== 'string') return undefined
    // A stored event may lack `data`.
    return { ...(event as Event), data: event.data ?? {} }
  } catch {
    // Skip this line and keep the others.
    return undefined
  }
}

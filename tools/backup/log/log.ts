/**
 * The files of a continuous backup, in the repository's folder `continuous/`.
 *
 * | file                                           | content                                       |
 * |------------------------------------------------|-----------------------------------------------|
 * | `bases/TIME/`                                  | a full backup                                 |
 * | `segments/SEQUENCE-ID.changes`                 | changes before that point (`changes.ts`)      |
 * | `points/SEQUENCE-MILLISECONDS-ID[-first].json` | a `Point`; `-first` if it has no parent       |
 * | `retained.json`                                | the `sequence` of the oldest restorable point |
 * | `writer.json`                                  | the writer's lease                            |
 *
 * Segments and points are immutable and have unique names, and a point names its parent. A stalled second writer can
 * therefore add a branch, but cannot change what any other point restores.
 */
import { randomBytes } from 'node:crypto'
import { readManifest } from '../manifest.ts'
import { CorruptBackup, readMetadata, sha256, writeMetadata } from '../metadata-file.ts'
import type { StoredFile } from '../record-file.ts'
import { readAhead } from '../storage/read-ahead.ts'
import type { Storage } from '../storage/storage.ts'

const POINT_TYPE = { kind: 'flotilla-restore-point', format: 1 }
const RETAINED_TYPE = { kind: 'flotilla-retention', format: 1 }
const RETAINED = 'retained.json'
const POINT_NAME = /^(\d{12})-(\d{1,15})-[0-9a-f]+(-first)?\.json$/

/** The fields in a point's file name, which a listing provides without reading the file. */
export interface PointName {
  readonly name: string
  readonly sequence: number
  readonly timeMs: number
  /** Whether the history before this point is missing. */
  readonly isFirst: boolean
}

/** Replaying changes that a base already contains is harmless, so a base needs no exact position in the log. */
export interface LogBase {
  readonly name: string
  /** A point whose cut precedes the base's snapshot. A restore replays the segments of all later points. */
  readonly after: number
  /** The `logBytes` of that point. */
  readonly logBytes: number
  readonly rawBytes: number
  readonly timeMs: number
  readonly clockMs?: number
}

export interface Point extends PointName {
  /** The cluster's time, on whose scale expiry times are stored. If absent, `timeMs` takes its place. */
  readonly clockMs?: number | undefined
  readonly parent: string | undefined
  /** A base whose snapshot precedes this point's cut. */
  readonly base: LogBase
  /** The changes since the parent, in order. */
  readonly segments: readonly StoredFile[]
  /** The uncompressed size of all changes since the last gap. */
  readonly logBytes: number
  /** The position from which the change stream resumes. */
  readonly position: string
  readonly revision: number
  readonly cluster: readonly string[]
  /** See `folder-owner.ts`. Absent before 0.7.0. */
  readonly clusterName?: string | undefined
}

export interface Gap {
  readonly from: PointName
  readonly to: PointName
}

export class Log {
  readonly folder: Storage
  readonly bases: Storage
  readonly segments: Storage
  readonly points: Storage

  constructor(repository: Storage) {
    this.folder = repository.at('continuous')
    this.bases = this.folder.at('bases')
    this.segments = this.folder.at('segments')
    this.points = this.folder.at('points')
  }

  /** Returns the points in sequence. `all` includes expired points whose segments later ones still need. */
  async list(): Promise<{ readonly all: readonly PointName[]; readonly restorable: readonly PointName[] }> {
    const all = (await this.points.list()).flatMap((name) => {
      const [, sequence, time, first] = POINT_NAME.exec(name) ?? []
      return time === undefined
        ? []
        : { name, sequence: Number(sequence), timeMs: Number(time), isFirst: first !== undefined }
    })
    const oldest = await this.oldestRetained()
    return { all, restorable: all.filter(({ sequence }) => sequence >= oldest) }
  }

  async oldestRetained(): Promise<number> {
    return (await readMetadata<{ sequence: number }>(this.folder, RETAINED, RETAINED_TYPE))?.sequence ?? 0
  }

  retainFrom(sequence: number): Promise<void> {
    return writeMetadata(this.folder, RETAINED, RETAINED_TYPE, { sequence })
  }

  /** Returns undefined if the point is missing or corrupt. */
  async read(name: string): Promise<Point | undefined> {
    const point = await readMetadata<Point>(this.points, name, POINT_TYPE)
    return point?.name === name ? point : undefined
  }

  unreadable(name: string): CorruptBackup {
    return new CorruptBackup(`${this.points.at(name).location} is missing or corrupt`)
  }

  /** Returns the segments to replay on the point's base, in order. Rejects with CorruptBackup if a link is broken. */
  async segmentsUpTo(point: Point): Promise<StoredFile[]> {
    const earlier = (await this.list()).all.filter(
      ({ sequence }) => sequence > point.base.after && sequence < point.sequence,
    )
    const segments = [point.segments]
    let oldest = point
    for await (const candidate of readAhead(earlier.reverse(), ({ name }) => this.read(name))) {
      if (candidate === undefined || candidate.name !== oldest.parent) continue
      segments.push(candidate.segments)
      oldest = candidate
    }
    if (oldest.parent !== undefined && oldest.sequence > point.base.after + 1) throw this.unreadable(oldest.parent)
    return segments.reverse().flat()
  }

  /** Whether all files that the point needs exist. Only `backup-verify` reads their contents. */
  async isComplete(point: Point): Promise<boolean> {
    const hasAll = async (folder: Storage, files: readonly StoredFile[]): Promise<boolean> => {
      const names = new Set(await folder.list())
      return files.every(({ name }) => names.has(name))
    }
    try {
      const base = this.bases.at(point.base.name)
      return (
        (await hasAll(base, (await readManifest(base)).files)) &&
        (await hasAll(this.segments, await this.segmentsUpTo(point)))
      )
    } catch (error) {
      if (error instanceof CorruptBackup) return false
      throw error
    }
  }

  async writeSegment(sequence: number, content: Buffer): Promise<StoredFile> {
    const name = `${padded(sequence)}-${uniqueId()}.changes`
    await this.segments.write(name, content)
    return { name, bytes: content.length, sha256: sha256(content) }
  }

  async writePoint(fields: Omit<Point, 'name' | 'isFirst'>): Promise<Point> {
    const isFirst = fields.parent === undefined
    const name = `${padded(fields.sequence)}-${fields.timeMs}-${uniqueId()}${isFirst ? '-first' : ''}.json`
    const point = { name, isFirst, ...fields }
    await writeMetadata(this.points, name, POINT_TYPE, point)
    return point
  }
}

/** Returns the sequence number in the name of a point or segment, or NaN for another file. */
export function sequenceOf(name: string): number {
  return Number(/^(\d{12})-/.exec(name)?.[1])
}

/** Returns the periods in which history was lost, or whose point files are missing. */
export function gapsOf(points: readonly PointName[]): Gap[] {
  return points.flatMap((to, index) => {
    const from = points[index - 1]
    return from !== undefined && (to.isFirst || to.sequence > from.sequence + 1) ? { from, to } : []
  })
}

export function timeOf({ timeMs }: Pick<PointName, 'timeMs'>): string {
  return new Date(timeMs).toISOString()
}

function padded(sequence: number): string {
  return String(sequence).padStart(12, '0')
}

function uniqueId(): string {
  return randomBytes(6).toString('hex')
}

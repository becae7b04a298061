/** Reads every file that a backup or restore point needs, and checks its checksum and contents. */
import type { Catalog } from './catalog.ts'
import type { Complete } from './folders.ts'
import { changesIn } from './log/changes.ts'
import { type Log, type Point, timeOf } from './log/log.ts'
import { readManifest } from './manifest.ts'
import { CorruptBackup } from './metadata-file.ts'
import { countReadable, readIntactFile } from './record-file.ts'
import { readAhead } from './storage/read-ahead.ts'

export interface Verification {
  readonly ok: boolean
  readonly backups: number
  readonly points: number
  readonly files: number
  readonly bytes: number
  readonly changes: number
  readonly problems: readonly string[]
  /** The locations of the backups, and the times of the points, that cannot be restored. */
  readonly unrestorable: readonly string[]
}

export async function verifyRepository(catalog: Catalog): Promise<Verification> {
  const checker = new FileChecker()
  const unrestorable: string[] = []
  const problems = new Set<string>()
  const report = (subject: string, found: readonly string[]): void => {
    if (found.length > 0) unrestorable.push(subject)
    for (const problem of found) problems.add(problem)
  }
  for (const { backup, error } of catalog.unreadable) report(backup.location, [error.message])
  for (const complete of catalog.finished) report(complete.backup.location, await checker.backup(complete))
  const checked = await checkPoints(catalog.log, checker)
  // A running backup may have pruned points meanwhile.
  const oldest = await catalog.log.oldestRetained()
  const points = catalog.points.filter(({ sequence }) => sequence >= oldest)
  for (const point of points)
    report(timeOf(point), checked.get(point.name) ?? [catalog.log.unreadable(point.name).message])
  const backups = catalog.finished.length + catalog.unreadable.length
  return {
    ok: problems.size === 0,
    backups,
    points: points.length,
    ...checker.totals,
    problems: [...problems],
    unrestorable,
  }
}

/** Returns the problems of each readable point, by name. */
async function checkPoints(log: Log, checker: FileChecker): Promise<Map<string, readonly string[]>> {
  const problems = new Map<string, readonly string[]>()
  /** For each point, the newest defect among it and its ancestors. It is harmless once a base is later. */
  const defects = new Map<string, { readonly sequence: number; readonly found: readonly string[] } | undefined>()
  const points = readAhead((await log.list()).all, async ({ name }) => {
    const point = await log.read(name)
    return { point, found: point === undefined ? [] : await checker.segments(log, point) }
  })
  for await (const { point, found } of points) {
    if (point === undefined) continue
    const { name, sequence, parent, base } = point
    const inherited =
      parent === undefined || defects.has(parent)
        ? defects.get(parent ?? '')
        : { sequence: sequence - 1, found: [log.unreadable(parent).message] }
    const defect = found.length > 0 ? { sequence, found } : inherited
    defects.set(name, defect)
    const inLog = defect !== undefined && defect.sequence > base.after ? defect.found : []
    problems.set(name, [...(await checker.base(log, base.name)), ...inLog])
  }
  return problems
}

/** Its methods return the problems found. Each location is read once. */
class FileChecker {
  readonly totals = { files: 0, bytes: 0, changes: 0 }
  readonly #results = new Map<string, readonly string[]>()

  async backup({ backup, manifest }: Complete): Promise<string[]> {
    const problems: string[] = []
    for (const file of [...manifest.files, ...(manifest.changes ?? [])]) {
      const { location } = backup.at(file.name)
      const found = await this.#once(location, async () => {
        const keys = await countReadable(file, this.#counted(await readIntactFile(backup, file)))
        return keys === file.keys ? [] : [`${location} has ${keys} readable keys instead of ${file.keys}`]
      })
      problems.push(...found)
    }
    return problems
  }

  base(log: Log, name: string): Promise<readonly string[]> {
    const backup = log.bases.at(name)
    return this.#once(backup.location, async () => this.backup({ backup, manifest: await readManifest(backup) }))
  }

  segments(log: Log, { name, segments }: Point): Promise<readonly string[]> {
    return this.#once(name, async () => {
      for (const segment of segments)
        for await (const changes of changesIn(this.#counted(await readIntactFile(log.segments, segment))))
          this.totals.changes += changes.length
      return []
    })
  }

  #counted({ bytes }: { readonly bytes: Buffer }): Buffer {
    this.totals.files++
    this.totals.bytes += bytes.length
    return bytes
  }

  async #once(location: string, check: () => Promise<readonly string[]>): Promise<readonly string[]> {
    const problems =
      this.#results.get(location) ??
      (await check().catch((error: unknown) => {
        if (!(error instanceof CorruptBackup)) throw error
        return [error.message]
      }))
    this.#results.set(location, problems)
    return problems
  }
}

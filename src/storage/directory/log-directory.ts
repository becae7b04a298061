/**
 * Keeps the Raft log on another disk. `log` in the data directory is then a symbolic link to `<logDir>/log`, so every
 * tool finds it. Its file `owner.json` names the data directory's store and incarnation, and is checked at each start.
 * Before the log is first used there, the file also receives the data directory's path.
 */
import fs from 'node:fs'
import path from 'node:path'
import type { Ownership } from '../files/index.ts'
import { makeDirectory, removeOwnFiles, replaceFile, syncDirectory } from '../files/index.ts'
import { diskError } from '../log-checks.ts'
import { LogStoreError } from '../log-store.ts'
import { LOG_DIRECTORY } from '../segment-log/index.ts'
import { type DataDirectory, rejectReadOnly } from './data-directory.ts'
import { DirectoryLock, parseObject } from './directory-lock.ts'
import { FileRecord, type SmallRecord } from './small-record.ts'

const OWNER_FILE = 'owner.json'
const LOG_FILE = /^([0-9a-f]{16}\.segment|copy|owner\.json|log-generation\.[01]|probe\.tmp|\.draft-[\d-]+)$/

/**
 * Moves the log to `logDir` if it is still in the data directory, and verifies and locks a separate log. `hasData` means
 * that the store has run before. Returns undefined if the log is in the data directory. Rejects with LogStoreError.
 */
export async function acquireLogDirectory(
  data: DataDirectory,
  logDir: string | undefined,
  hasData: boolean,
): Promise<DirectoryLock | undefined> {
  const local = path.join(data.path, LOG_DIRECTORY)
  let lock: DirectoryLock | undefined
  try {
    await finishLink(local)
    const linked =
      statOf(local)?.isSymbolicLink() === true ? path.resolve(data.path, fs.readlinkSync(local)) : undefined
    // A link that an operator made has no owner file.
    const isManaged = fs.existsSync(`${local}.separate`)
    const target = logDir === undefined ? (isManaged ? linked : undefined) : path.resolve(logDir, LOG_DIRECTORY)
    if (target === undefined || target === local) {
      if (isManaged) requireOwn(data, local)
      return undefined
    }
    if (!fs.existsSync(path.dirname(target)))
      throw mismatch(`${path.dirname(target)} does not exist: mount the log's disk, or correct storage.logDir`)
    if (
      fs.existsSync(local) &&
      path.join(fs.realpathSync(path.dirname(target)), path.sep).startsWith(fs.realpathSync(local) + path.sep)
    )
      throw mismatch(`storage.logDir must be outside the log ${local}`)
    rejectReadOnly(path.dirname(target))
    lock = await DirectoryLock.take(path.dirname(target))
    if (statOf(local)?.isDirectory() ?? !hasData) {
      if (isManaged || ownerOf(local) !== undefined) requireOwn(data, local)
      await copyLog(data, local, target)
    } else if (!isManaged && isSameFile(local, target) && ownerOf(target) === undefined) {
      if (!hasData || fs.readdirSync(target).some((name) => name.endsWith('.segment'))) writeOwner(data, target)
    }
    requireOwn(data, target)
    requireUnshared(data, target)
    if (
      linked !== undefined &&
      fs.existsSync(path.join(linked, OWNER_FILE)) &&
      fs.realpathSync(linked) !== fs.realpathSync(target)
    )
      throw mismatch(`the log is still in ${linked}, so ${target} may be outdated: move the log instead of copying it`)
    if (linked !== target) await link(local, target)
    if (!isManaged) replaceFile(data.path, `${LOG_DIRECTORY}.separate`, '')
    if (ownerOf(target)?.path !== path.resolve(data.path)) writeOwner(data, target, path.resolve(data.path))
    return lock
  } catch (error) {
    await lock?.release()
    if (error instanceof LogStoreError) throw error
    throw diskError('opening the log directory', error as NodeJS.ErrnoException)
  }
}

function ownerOf(log: string): ReturnType<typeof parseObject> {
  const file = path.join(log, OWNER_FILE)
  return fs.existsSync(file) ? (parseObject(fs.readFileSync(file, 'utf8')) ?? {}) : undefined
}

function writeOwner({ storeId, incarnation }: DataDirectory, log: string, dataPath?: string): void {
  replaceFile(log, OWNER_FILE, JSON.stringify({ storeId, incarnation, path: dataPath }))
}

/** A copy of a data directory has the same incarnation and the same link, and would write to the original's log. */
function requireUnshared(data: DataDirectory, log: string): void {
  const other = ownerOf(log)?.path
  if (typeof other === 'string' && !isSameFile(other, data.path) && isSameFile(path.join(other, LOG_DIRECTORY), log))
    throw mismatch(`${log} is the log of ${other}: remove that directory, or copy it together with its log (cp -aL)`)
}

function isSameFile(...files: [string, string]): boolean {
  const [one, other] = files.map((file) => fs.statSync(file, { bigint: true, throwIfNoEntry: false }))
  return one !== undefined && one.dev === other?.dev && one.ino === other.ino
}

function requireOwn({ storeId, incarnation, path: dataPath }: DataDirectory, log: string): void {
  const owner = ownerOf(log)
  if (owner === undefined)
    throw mismatch(
      `${log} does not contain the log of store ${storeId}: mount the log's disk, or correct storage.logDir`,
    )
  if (owner.incarnation !== incarnation)
    throw mismatch(`${log} is the log of another data directory: give each store its own storage.logDir`)
  if (logGenerationIn(log) < logGenerationIn(dataPath))
    throw mismatch(`${log} is older than the data of store ${storeId}: mount the current log, or replace the store`)
}

/** The copy appears under its name only when it is complete and durable. */
async function copyLog(data: DataDirectory, local: string, target: string): Promise<void> {
  const { storeId, incarnation } = data
  const partial = `${target}.partial`
  const owner = ownerOf(target)
  // An interrupted move has left a copy that was never used.
  if (owner?.incarnation === incarnation && owner.path === undefined) fs.renameSync(target, partial)
  if (fs.existsSync(target))
    throw mismatch(
      `${target} already exists, and is not the current log of store ${storeId}: choose an empty storage.logDir`,
    )
  await removeOwnFiles(partial, { files: LOG_FILE })
  makeDirectory(partial)
  for (const name of fs.existsSync(local) ? fs.readdirSync(local) : []) {
    if (statOf(path.join(local, name))?.isDirectory() === true) continue
    fs.copyFileSync(path.join(local, name), path.join(partial, name))
    const file = fs.openSync(path.join(partial, name), 'r+')
    try {
      fs.fsyncSync(file)
    } finally {
      fs.closeSync(file)
    }
  }
  writeOwner(data, partial)
  fs.renameSync(partial, target)
  syncDirectory(path.dirname(target))
}

/** A link cannot replace a directory atomically, so `finishLink` also runs at each start. */
async function link(local: string, target: string): Promise<void> {
  fs.symlinkSync(target, `${local}.link`, 'junction')
  syncDirectory(path.dirname(local))
  if (statOf(local)?.isSymbolicLink() === true) fs.unlinkSync(local)
  else if (statOf(local) !== undefined) fs.renameSync(local, `${local}.moved`)
  await finishLink(local)
}

async function finishLink(local: string): Promise<void> {
  if (statOf(local) === undefined && statOf(`${local}.link`) !== undefined) {
    fs.renameSync(`${local}.link`, local)
    syncDirectory(path.dirname(local))
  }
  if (statOf(`${local}.link`)?.isSymbolicLink() === true) fs.unlinkSync(`${local}.link`)
  if (statOf(local)?.isSymbolicLink() !== true) return
  if (statOf(`${local}.moved`)?.isSymbolicLink() === true) fs.unlinkSync(`${local}.moved`)
  else await removeOwnFiles(`${local}.moved`, { files: LOG_FILE })
}

function statOf(file: string): fs.Stats | undefined {
  return fs.lstatSync(file, { throwIfNoEntry: false })
}

function mismatch(message: string): LogStoreError {
  return new LogStoreError('STORE_MISMATCH', message)
}

const NAME = 'log-generation'

function logGenerationIn(directory: string): number {
  return Number(new FileRecord(directory, NAME).read() ?? 0)
}

/**
 * Detects a separate log disk that was rolled back, which the data directory's own generation cannot show. Both disks hold
 * a counter. The log's is written first, so it is never the lower one.
 *
 * Returns a record that also advances both counters with each write.
 */
export function withLogGeneration(record: SmallRecord, dataPath: string, ownership?: Ownership): SmallRecord {
  const log = path.join(dataPath, LOG_DIRECTORY)
  const inLog = new FileRecord(log, NAME, ownership)
  // Both of the log's files are written, so that corruption of one does not look like a rollback.
  const counters = [inLog, inLog, new FileRecord(dataPath, NAME, ownership)]
  let generation = logGenerationIn(log)
  return {
    read: () => record.read(),
    async write(text) {
      generation++
      for (const counter of counters) await counter.write(String(generation))
      await record.write(text)
    },
  }
}

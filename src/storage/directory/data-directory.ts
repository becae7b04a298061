import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { FORMAT_FIRST, FORMAT_READ, SerialQueue } from '../../base/index.ts'
import { DataStoreError } from '../data-store.ts'
import { diskSpaceOf } from '../disk/disk-space.ts'
import { ENGINE_DIRECTORIES } from '../engines/engine-files.ts'
import { deleteInformationLogs, makeRoom } from '../engines/level/index.ts'
import type { CompressionMark } from '../engines/table-compression.ts'
import { makeDirectory, replaceFile, replaceFileAsync, syncDirectory } from '../files/index.ts'
import { LogStoreError } from '../log-store.ts'
import { DirectoryLock, parseObject } from './directory-lock.ts'
import type { FormatMark } from './format-mark.ts'
import type { LockFile } from './lock-file.ts'

/**
 * The identity and exclusive lock of a data directory. Acquire it before opening the log and the data store, and
 * release it after closing both.
 *
 *   flotilla.json       { format, storeId, incarnation, cluster?, clusterFormat? }
 *   unfinished-restore  exists only until a restore has completed the directory (see `UnfinishedDirectory`)
 *
 * `format` is the newest format that the directory may contain (see `FormatMark`). `cluster` is written when the store
 * first joins a cluster, and must match at every later start.
 *
 * A directory that may hold compressed tables has the `format` 11, which earlier releases refuse before they open the
 * engine. The value that `format` would otherwise have is then in `clusterFormat`.
 */
export interface DataDirectory extends FormatMark, CompressionMark {
  readonly path: string
  readonly storeId: string
  /** Chosen when the directory is created. Distinguishes stores that have had the same id. */
  readonly incarnation: string
  readonly created: boolean
  readonly lockFile: LockFile
  /** Binds the directory to the owner's cluster. Throws like `acquireDataDirectory`. */
  join(): void
  /** Releases the lock. Idempotent. */
  release(): Promise<void>
}

export interface DirectoryOwner {
  readonly storeId: string
  /** Undefined for an embedded store, which may open a directory of any cluster. */
  readonly clusterId?: string | undefined
  /** The lock of an `UnfinishedDirectory`, which admits its builder. The builder also releases it. */
  readonly builderLock?: DirectoryLock | undefined
}

type HeldLock = Pick<DirectoryLock, 'file' | 'release'>

interface Identity {
  readonly format: number
  readonly storeId: string
  readonly incarnation: string
  readonly cluster?: string
  readonly isCompressed?: boolean
}

/** No cluster format has this number. */
export const FORMAT_COMPRESSED_DIRECTORY = 11
const IDENTITY_FILE = 'flotilla.json'
export const UNFINISHED_FILE = 'unfinished-restore'
/** The errors of syncing a directory that is unreadable or on a read-only file system. */
const UNSYNCABLE_CODES = new Set(['EACCES', 'EPERM', 'EROFS', 'EINVAL'])
/** With the smaller of these free, a start has room for any compaction, and need not read the MANIFEST for that. */
const AMPLE_SPACE = { bytes: 4 * 1024 ** 3, diskShare: 0.5 }

/**
 * Locks the data directory for `owner`, creating it with `newIncarnation()` if necessary. On a nearly full disk, it makes
 * room for the start (see `startup-room.ts`). Throws `LogStoreError` with STORE_LOCKED, STORE_MISMATCH (another store or
 * cluster, an unreadable identity or an unfinished restore), UNSUPPORTED_VERSION, IO_ERROR or DISK_FULL.
 */
export async function acquireDataDirectory(
  directory: string,
  owner: DirectoryOwner,
  newIncarnation: () => string,
): Promise<DataDirectory> {
  const root = path.resolve(directory)
  rejectReadOnly(root)
  try {
    createDirectory(root)
    // Reject another store's directory before modifying it.
    rejectUnfinished(root, owner)
    checkIdentity(root, owner, readIdentity(root))
    const { builderLock } = owner
    const lock = builderLock === undefined ? await takeLock(root) : { file: builderLock.file, release: async () => {} }
    try {
      rejectUnfinished(root, owner)
      await makeRoomIfShort(root)
      const { identity, created } = ensureIdentity(root, owner, newIncarnation)
      return new HeldDirectory(root, owner, identity, created, lock)
    } catch (error) {
      await lock.release()
      throw error
    }
  } catch (error) {
    throw asDirectoryError(root, error)
  }
}

function rejectUnfinished(root: string, { builderLock }: DirectoryOwner): void {
  if (builderLock !== undefined || !fs.existsSync(path.join(root, UNFINISHED_FILE))) return
  throw new LogStoreError(
    'STORE_MISMATCH',
    `${root} holds an unfinished restore: wait for flotilla restore to end, or repeat it if it was interrupted`,
  )
}

async function takeLock(root: string): Promise<DirectoryLock> {
  try {
    return await DirectoryLock.take(root)
  } catch (error) {
    const failure = asDirectoryError(root, error)
    if (!(failure instanceof LogStoreError) || failure.code !== 'DISK_FULL') throw error
    await deleteInformationLogs(path.join(root, ENGINE_DIRECTORIES['classic-level']))
    return await DirectoryLock.take(root)
  }
}

async function makeRoomIfShort(root: string): Promise<void> {
  const engine = path.join(root, ENGINE_DIRECTORIES['classic-level'])
  const disk = await diskSpaceOf(engine)
  if (
    disk !== undefined &&
    disk.availableBytes < Math.min(AMPLE_SPACE.bytes, AMPLE_SPACE.diskShare * disk.capacityBytes)
  )
    await makeRoom(engine, disk.availableBytes)
}

class HeldDirectory implements DataDirectory {
  readonly path: string
  readonly storeId: string
  readonly incarnation: string
  readonly created: boolean
  readonly #lock: HeldLock
  readonly #writes = new SerialQueue()
  #identity: Identity
  readonly #clusterId: string | undefined
  #released: Promise<void> | undefined

  constructor(root: string, { clusterId }: DirectoryOwner, identity: Identity, created: boolean, lock: HeldLock) {
    this.path = root
    this.#identity = identity
    this.#clusterId = clusterId
    this.storeId = identity.storeId
    this.incarnation = identity.incarnation
    this.created = created
    this.#lock = lock
  }

  join(): void {
    const cluster = this.#clusterId
    if (cluster === undefined || this.#identity.cluster !== undefined) return
    const joined = { ...this.#identity, cluster }
    try {
      replaceFile(this.path, IDENTITY_FILE, identityText(joined))
    } catch (error) {
      throw asDirectoryError(this.path, error)
    }
    this.#identity = joined
  }

  get lockFile(): LockFile {
    return this.#lock.file
  }

  get format(): number {
    return this.#identity.format
  }

  async raiseFormat(format: number): Promise<void> {
    if (format > this.#identity.format) await this.#update({ format })
  }

  get isCompressed(): boolean {
    return this.#identity.isCompressed === true
  }

  async markCompressed(): Promise<void> {
    if (!this.isCompressed) await this.#update({ isCompressed: true })
  }

  #update(change: Partial<Identity>): Promise<void> {
    return this.#writes.run(async () => {
      const changed = { ...this.#identity, ...change }
      try {
        await replaceFileAsync(this.path, IDENTITY_FILE, identityText(changed))
      } catch (error) {
        throw asDirectoryError(this.path, error)
      }
      this.#identity = changed
    })
  }

  release(): Promise<void> {
    this.#released ??= this.#lock.release()
    return this.#released
  }
}

/**
 * Syncs the directory's own entry before its first use, even if an operator or an interrupted start created it. A parent
 * that cannot be synced is skipped, as in PostgreSQL.
 */
export function createDirectory(root: string): void {
  const first = makeDirectory(root) ?? root
  if (fs.existsSync(path.join(root, IDENTITY_FILE))) return
  for (let created = root; ; created = path.dirname(created)) {
    try {
      syncDirectory(path.dirname(created))
    } catch (error) {
      if (!UNSYNCABLE_CODES.has((error as NodeJS.ErrnoException).code ?? '')) throw error
    }
    if (created === first) return
  }
}

function readIdentity(root: string): Identity | undefined {
  let text: string
  try {
    text = fs.readFileSync(path.join(root, IDENTITY_FILE), 'utf8')
  } catch (error) {
    // A new directory has no identity file.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
  const { format: stored, clusterFormat, storeId, incarnation, cluster } = parseObject(text) ?? {}
  const isCompressed = stored === FORMAT_COMPRESSED_DIRECTORY
  const format = isCompressed ? clusterFormat : stored
  if (typeof format === 'number' && format > FORMAT_READ) {
    throw new LogStoreError(
      'UNSUPPORTED_VERSION',
      `${root} has data format ${format}, this program reads formats up to ${FORMAT_READ}: start it with the release that wrote it or a newer one`,
    )
  }
  const isWhole = isFormat(format) && typeof storeId === 'string' && typeof incarnation === 'string'
  if (!isWhole || (cluster !== undefined && typeof cluster !== 'string')) {
    throw new LogStoreError(
      'STORE_MISMATCH',
      `${root}/${IDENTITY_FILE} is not readable: put this file back as it was, or start with an empty directory under a new store.id`,
    )
  }
  return { format, storeId, incarnation, isCompressed, ...(cluster === undefined ? {} : { cluster }) }
}

function checkIdentity(root: string, { storeId, clusterId }: DirectoryOwner, identity: Identity | undefined): void {
  if (identity === undefined) return
  if (identity.storeId !== storeId) {
    const fix =
      clusterId === undefined
        ? `it is a member of a cluster, so start it with startStore or \`flotilla start\` and store.id ${identity.storeId}. If createCluster created it, pass the parent directory to createCluster`
        : 'give each store its own directory, or set store.id back'
    throw new LogStoreError('STORE_MISMATCH', `${root} belongs to store ${identity.storeId}, not ${storeId}: ${fix}`)
  }
  const { cluster } = identity
  if (clusterId === undefined || cluster === undefined || cluster === clusterId) return
  throw new LogStoreError(
    'STORE_MISMATCH',
    `${root} belongs to cluster ${cluster}, and cluster.id is ${clusterId}: set cluster.id back to ${cluster}, or give this store a directory of its own. ` +
      `To rename the cluster, stop all its stores and change "cluster" in ${IDENTITY_FILE} of each`,
  )
}

function ensureIdentity(
  root: string,
  owner: DirectoryOwner,
  newIncarnation: () => string,
): { readonly identity: Identity; readonly created: boolean } {
  const found = readIdentity(root)
  checkIdentity(root, owner, found)
  if (found !== undefined) return { identity: found, created: false }
  const identity = { format: FORMAT_FIRST, storeId: owner.storeId, incarnation: newIncarnation() }
  replaceFile(root, IDENTITY_FILE, identityText(identity))
  return { identity, created: true }
}

function identityText({ isCompressed, ...identity }: Identity): string {
  const mark = isCompressed === true && { format: FORMAT_COMPRESSED_DIRECTORY, clusterFormat: identity.format }
  return `${JSON.stringify({ ...identity, ...mark }, undefined, 2)}\n`
}

function isFormat(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= FORMAT_FIRST
}

export function asDirectoryError(root: string, error: unknown): unknown {
  if (error instanceof LogStoreError) return error
  if (error instanceof DataStoreError) {
    return new LogStoreError(error.code === 'DISK_FULL' ? 'DISK_FULL' : 'IO_ERROR', error.message, { cause: error })
  }
  const { code } = error as NodeJS.ErrnoException
  if (code === undefined) return error
  const full = code === 'ENOSPC' || code === 'EDQUOT'
  const hint = full ? 'free disk space' : `check that ${userName()} may write there`
  const message = `cannot use the data directory ${root} (${code}): ${hint}`
  return new LogStoreError(full ? 'DISK_FULL' : 'IO_ERROR', message, { cause: error })
}

/** Containers often run under a user id that has no name. */
function userName(): string {
  try {
    return os.userInfo().username
  } catch {
    // The user id has no passwd entry.
    return `user id ${process.getuid?.()}`
  }
}

/** Checks in advance, because LevelDB, which takes the kernel lock, does not report error codes. */
export function rejectReadOnly(directory: string): void {
  try {
    fs.accessSync(directory, fs.constants.W_OK)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'ENOENT' && path.dirname(directory) !== directory) rejectReadOnly(path.dirname(directory))
    // The first write reports any other failure.
    if (code !== 'EROFS') return
    const hint = 'check the mount; under systemd, add it to ReadWritePaths in a drop-in (systemctl edit flotilla)'
    throw new LogStoreError('IO_ERROR', `${directory} is read-only (EROFS): ${hint}`, { cause })
  }
}

/**
 * Detects Node's permission model, which has no flag that allows fsync.
 *
 * Throws IO_ERROR if this process must not call fsync. Touches no file.
 */
export function requireFsync(): void {
  if (process.permission === undefined) return
  try {
    // Node checks the permission before the descriptor.
    fs.fsyncSync(-1)
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_ACCESS_DENIED') return
    throw new LogStoreError(
      'IO_ERROR',
      "a store cannot use a data directory under Node's permission model, which forbids fsync: start Node without --permission, or connect to a store in another process",
      { cause },
    )
  }
}

/** The storage adapter for a file system. Shared files are hard links, so each backup folder is self-contained. */
import { randomUUID } from 'node:crypto'
import { link, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode, PRIVATE_DIRECTORY } from '../../../src/base/index.ts'
import { openFile, openPrivateFile } from '../../../src/storage/files/index.ts'
import { fileError } from '../../cli/index.ts'
import { isSameContent, type Storage, StorageError, type StoredFile, type Upload, type Volume } from './storage.ts'

export class FolderStorage implements Storage {
  readonly location: string
  readonly name: string
  readonly isLocal = true
  readonly volume: Volume | undefined

  constructor(location: string, volume?: Volume) {
    this.volume = volume
    this.location = location
    this.name = path.basename(location)
  }

  at(name: string): Storage {
    return new FolderStorage(path.join(this.location, name), this.volume)
  }

  async list(): Promise<string[]> {
    return (await this.#reading('.', (folder) => readdir(folder)))?.sort() ?? []
  }

  read(name: string): Promise<Buffer | undefined> {
    return this.#reading(name, (file) => readFile(file))
  }

  async missing(files: readonly StoredFile[]): Promise<string[]> {
    const names: string[] = []
    for (const { name, bytes } of files)
      if ((await this.#reading(name, (file) => stat(file)))?.size !== bytes) names.push(name)
    return names
  }

  modifiedMs(name: string): Promise<number | undefined> {
    return this.#reading(name, async (file) => (await stat(file)).mtimeMs)
  }

  /** Writes in place, which needs no free space. A file server dates a write, whereas `utimes` sends this host's time. */
  touch(name: string): Promise<void> {
    return this.#writing(name, async (file) => {
      const handle = await openFile(file, 'r+')
      try {
        const { buffer, bytesRead } = await handle.read(Buffer.alloc(1), 0, 1, 0)
        await handle.write(buffer, 0, bytesRead, 0)
      } finally {
        await handle.close()
      }
    })
  }

  write(name: string, content: Buffer | string): Promise<void> {
    return this.#writing(name, async (file) => {
      await createFolder(path.dirname(file))
      // Empty files mark leases and deletions, which must work below the floor.
      if (content.length > 0) await this.volume?.admit(path.dirname(file), Buffer.byteLength(content))
      const temporary = `${file}.new`
      await writeSynced(temporary, content).catch(async (error: unknown) => {
        await rm(temporary, { force: true })
        throw error
      })
      await rename(temporary, file)
      await syncFolder(path.dirname(file))
    })
  }

  /** A hard link creates the file atomically. A file system has no atomic comparison for replacing one. */
  writeIf(name: string, expected: Buffer | undefined, content: Buffer): Promise<void> {
    return this.#writing(name, async (file) => {
      if (expected === undefined) await createFolder(path.dirname(file))
      const temporary = `${file}.${randomUUID()}.new`
      try {
        await writeSynced(temporary, content)
        const isDecided = expected === undefined && (await linkIfAbsent(temporary, file))
        if (!isDecided && isSameContent(await this.read(name), expected)) await rename(temporary, file)
      } finally {
        await rm(temporary, { force: true })
      }
      await syncFolder(path.dirname(file))
    })
  }

  async upload(name: string): Promise<Upload> {
    // Use a new inode, because a stalled process may still have the old one open.
    await this.remove(name)
    const handle = await this.#writing(name, (file) => openPrivateFile(file, 'wx'))
    return {
      append: (bytes) =>
        this.#writing(name, async () => {
          await this.volume?.admit(this.location, bytes.length)
          await handle.appendFile(bytes)
        }),
      finish: () =>
        this.#writing(name, async () => {
          await handle.sync()
          await handle.close()
          await syncFolder(this.location)
          return name
        }),
      abort: () => handle.close(),
    }
  }

  async share(sibling: Storage, name: string): Promise<string> {
    const own = path.basename(name)
    await this.#writing(own, (file) => link(sibling.at(name).location, file))
    return own
  }

  create(): Promise<boolean> {
    return this.#writing('.', createFolder)
  }

  remove(name: string): Promise<void> {
    return this.#writing(name, (file) => rm(file, { force: true }))
  }

  removeAll(): Promise<void> {
    return this.#writing('.', (folder) => rm(folder, { recursive: true, force: true }))
  }

  #reading<Result>(name: string, work: (file: string) => Promise<Result>): Promise<Result | undefined> {
    const file = path.join(this.location, name)
    return work(file).catch((error: unknown) => {
      if (['ENOENT', 'ENOTDIR'].includes(fileFailureCode(error) ?? '')) return undefined
      throw storageError('read', file, error)
    })
  }

  #writing<Result>(name: string, work: (file: string) => Promise<Result>): Promise<Result> {
    const file = path.join(this.location, name)
    return work(file).catch((error: unknown) => {
      throw storageError('written', file, error)
    })
  }
}

function storageError(action: 'read' | 'written', file: string, error: unknown): unknown {
  if (fileFailureCode(error) === undefined) return error
  const { exitCode, code, message } = fileError(action, file, error)
  return new StorageError(exitCode, code, message)
}

async function writeSynced(file: string, content: Buffer | string): Promise<void> {
  const handle = await openPrivateFile(file, 'w')
  try {
    await handle.writeFile(content)
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Returns false if the file system cannot create the link. */
function linkIfAbsent(source: string, file: string): Promise<boolean> {
  return link(source, file).then(
    () => true,
    (error: unknown) => fileFailureCode(error) === 'EEXIST',
  )
}

/** Creates a folder and its parents durably. Returns false if it exists. */
async function createFolder(folder: string): Promise<boolean> {
  const absolute = path.resolve(folder)
  const first = await mkdir(absolute, { recursive: true, mode: PRIVATE_DIRECTORY })
  if (first === undefined) return false
  for (let made = absolute; made.length >= first.length; made = path.dirname(made)) await syncFolder(path.dirname(made))
  return true
}

/** Makes file creations and renames in a directory durable. */
export async function syncFolder(folder: string): Promise<void> {
  const handle = await openFile(folder, 'r')
  try {
    await handle.sync()
  } catch (error) {
    // Some platforms do not support syncing a directory.
    if (!['EINVAL', 'EISDIR', 'EPERM'].includes(fileFailureCode(error) ?? '')) throw error
  } finally {
    await handle.close()
  }
}

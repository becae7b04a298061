/**
 * The owner's side of `lock.<generation>`. A process owns its directory for as long as that name leads to the file that
 * it created. A successor deletes the file before it reads anything, so it sees every write that a check has followed.
 */
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileId, fileIdAt, isMissing, replaceFile } from '../files/index.ts'
import { LogStoreError } from '../log-store.ts'

/** A store renews the lock every second, or every two seconds with a separate log. */
const RENEWAL_WAIT_MS = 2_500
const POLL_MS = 50

export class DirectoryLostError extends LogStoreError {
  constructor(directory: string) {
    super('IO_ERROR', `${directory} was removed, replaced or taken over by another process while the store was running`)
  }
}

export class LockFile {
  readonly #path: string
  /** Prevents the reuse of the file's id. */
  readonly #fd: number
  readonly #id: string
  #loss: DirectoryLostError | undefined

  constructor(file: string) {
    this.#path = file
    this.#id = fileIdAt(file)
    this.#fd = fs.openSync(file, 'r')
  }

  /** Returns an error once the directory is lost. The kernel normally answers from its cache, without the disk. */
  readonly check = (): DirectoryLostError | undefined => {
    try {
      if (fileIdAt(this.#path) !== this.#id) this.#lose()
    } catch (error) {
      if (isMissing(error)) this.#lose()
    }
    return this.#loss
  }

  /** Like `check`, and shows other containers that the owner is alive. It has no time limit, and never rejects. */
  async renew(): Promise<DirectoryLostError | undefined> {
    try {
      const now = new Date()
      if (fileId(await fs.promises.stat(this.#path, { bigint: true })) !== this.#id) this.#lose()
      else await fs.promises.utimes(this.#path, now, now)
    } catch (error) {
      if (isMissing(error)) this.#lose()
    }
    return this.#loss
  }

  release(): void {
    const isOwner = this.check() === undefined
    fs.closeSync(this.#fd)
    if (isOwner) replaceFile(path.dirname(this.#path), path.basename(this.#path), '{"released":true}\n')
  }

  #lose(): void {
    this.#loss ??= new DirectoryLostError(path.dirname(this.#path))
  }
}

/** Waits until another process renews its lock file, or is overdue. A clock that differs cannot extend the wait. */
export async function isRenewed(file: string, modifiedMs: number): Promise<boolean> {
  const deadlineMs = performance.now() + RENEWAL_WAIT_MS - Math.max(0, Date.now() - modifiedMs)
  while (performance.now() < deadlineMs) {
    await sleep(POLL_MS)
    if (fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs !== modifiedMs) return true
  }
  return false
}

/**
 * One thread's handle of a LevelDB database, which can be closed and opened again under its users. Every native call is
 * made between `acquire` and `release`, because some of the binding's functions crash the process on a closed database.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClassicLevel } from 'classic-level'
import { isError } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import { engineError } from '../engine-error.ts'

export type Level = ClassicLevel<string, Uint8Array>
export type OpenOptions = Parameters<Level['open']>[0]

/** A user may wait for a second call while it holds the handle, so waiting calls are admitted at this interval. */
const DRAIN_MS = 1_000

/** A handle that must be closed before its database is, because all handles of a process share one native instance. */
export interface Suspendable {
  /** Waits for the current users and closes the handle. Later ones wait for `resume`. */
  suspend(): Promise<void>
  resume(): Promise<void>
  /** Leaves a suspended handle closed, and rejects its users. */
  abandon(): void
}

export class LevelHandle implements Suspendable {
  readonly level: Level
  /** How often it has been suspended. */
  suspensions = 0
  #users = 0
  /** Defined while the handle is suspended. */
  #waiting: (() => void)[] | undefined
  #onIdle: (() => void) | undefined
  #isAbandoned = false

  constructor(level: Level) {
    this.level = level
  }

  get isOpen(): boolean {
    return this.level.status === 'open'
  }

  /** Returns undefined if the handle may be used at once. Unless the promise rejects, `release` must follow. */
  acquire(): Promise<void> | undefined {
    if (this.#isAbandoned) return Promise.reject(abandoned())
    const waiting = this.#waiting
    if (waiting === undefined) {
      this.#users++
      return undefined
    }
    return new Promise((resolve, reject) => {
      waiting.push(() => (this.#isAbandoned ? reject(abandoned()) : resolve()))
    })
  }

  readonly release = (): void => {
    if (--this.#users === 0) this.#onIdle?.()
  }

  /** Calls `run` synchronously, unless the handle is suspended. */
  async use<Result>(run: () => Promise<Result>): Promise<Result> {
    const admitted = this.acquire()
    if (admitted !== undefined) await admitted
    try {
      return await run()
    } finally {
      this.release()
    }
  }

  async suspend(): Promise<void> {
    this.#waiting = []
    while (this.#users > 0) {
      const idle = new Promise<void>((resolve) => {
        this.#onIdle = resolve
      })
      await Promise.race([idle, sleep(DRAIN_MS, undefined, { ref: false })])
      if (this.#users > 0) this.#admit()
    }
    this.suspensions++
    await this.level.close()
  }

  async resume(): Promise<void> {
    await this.openAgain()
    this.admitUsers()
  }

  /** The first step of `resume`. */
  openAgain(options: OpenOptions = {}): Promise<void> {
    // Without its CURRENT file, LevelDB would create a new database and delete the tables.
    return this.open({ ...options, createIfMissing: false })
  }

  /** The second step of `resume`. */
  admitUsers(): void {
    this.#admit()
    this.#waiting = undefined
  }

  abandon(): void {
    this.#isAbandoned = true
    this.#admit()
  }

  /** Rejects with STORE_LOCKED if another process has the database open. */
  async open(options: OpenOptions = {}): Promise<void> {
    try {
      await this.level.open(options)
    } catch (error) {
      // Lock, corruption and I/O errors arrive wrapped in an open error.
      throw engineError(isError(error) && error.cause !== undefined ? error.cause : error, 'open the database')
    }
  }

  #admit(): void {
    for (const admit of this.#waiting?.splice(0) ?? []) {
      this.#users++
      admit()
    }
  }
}

function abandoned(): DataStoreError {
  return new DataStoreError('IO_ERROR', 'the data engine could not be opened again')
}

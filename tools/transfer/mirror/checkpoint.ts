/**
 * The mirror's checkpoint, a JSON document in the target. It holds the resume position and acts as a lease: every save
 * is a compare-and-set, and a process that cannot save stops writing. Deleting the key stops the mirror.
 */

import { randomUUID } from 'node:crypto'
import type { Key } from '../../../shard-map/index.ts'
import { SerialQueue, sleep } from '../../../src/base/index.ts'
import { CliError, callData, displayJsonKey, EXIT } from '../../cli/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { isGone, type LeaseHolder, newHolder } from '../lease-holder.ts'
import { atRevision, type TargetEntry } from '../plan.ts'

export interface MirrorState {
  /** The addresses of the source. */
  readonly from: readonly string[]
  /** The source's resume token. Keys below `copiedTo` are current up to it. */
  readonly position: string | null
  /** The base64 key at which the comparison resumes, or null if it is complete. */
  readonly copiedTo: string | null
  /** The target's resume token, up to which no other client has written. */
  readonly guard: string | null
  /** The `keyDigest` of each key that the mirror may have written after `guard`. */
  readonly writing: readonly string[]
  /** The revision floor of the target. */
  readonly revisionsAbove: number
  /** The ids of the source cluster. A stored checkpoint may lack them. */
  readonly sourceIds?: readonly string[]
}

interface CheckpointDocument extends MirrorState {
  readonly format: 1
  /** A unique id of the process that saved the checkpoint. */
  readonly run: string
  /** Null after a clean stop. */
  readonly writer: LeaseHolder | null
  readonly savedAt: string
}

interface Stored {
  readonly document: CheckpointDocument
  readonly revision: number
}

/** The interval at which a running mirror renews its lease. */
const RENEW_MS = 3_000
/** A process may start a write for this long after a save. */
const HELD_MS = 2_000
/** A takeover waits this long, which exceeds `HELD_MS` plus the timeout of a write. */
const SILENT_MS = 15_000
const POLL_MS = 500
/** If the release fails, the next process waits for the lease instead. */
const RELEASE_TIMEOUT_MS = 5_000

/** Returns undefined if the key is absent. Rejects if it holds something other than a checkpoint. */
export async function readCheckpoint(cluster: ClusterConnection, key: Key): Promise<Stored | undefined> {
  const [entry] = await cluster.read([key])
  if (entry === undefined) return undefined
  const stored = parseCheckpoint(entry)
  if (stored !== undefined) return stored
  const message = `${displayJsonKey({ key })} in the ${cluster.name} is not a mirror checkpoint of a supported format`
  throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', message)
}

/** Returns undefined if the value is not a checkpoint. */
export function parseCheckpoint({ value, revision }: TargetEntry): Stored | undefined {
  try {
    const document = JSON.parse(value.toString('utf8')) as CheckpointDocument | null
    return document?.format === 1 ? { document, revision } : undefined
  } catch {
    return undefined
  }
}

/** Returns whether a mirror holds the checkpoint. Unless it has provably exited, this takes up to `SILENT_MS`. */
export async function hasLiveWriter(
  cluster: ClusterConnection,
  key: Key,
  { document, revision }: Stored,
): Promise<boolean> {
  if (document.writer === null || isGone(document.writer)) return false
  const { context } = cluster.session
  const untilMs = context.clock.nowMs() + SILENT_MS
  while (context.clock.nowMs() < untilMs) {
    cluster.interrupted()
    await sleep(context.clock, POLL_MS)
    const now = await readCheckpoint(cluster, key)
    if (now === undefined || now.document.writer === null) return false
    if (now.revision !== revision) return true
  }
  return false
}

export class Checkpoint {
  readonly #cluster: ClusterConnection
  readonly #key: Key
  /** Identifies this process in each checkpoint that it saves. */
  readonly run = randomUUID()
  readonly #holder = newHolder()
  #state: MirrorState
  #revision: number
  #savedMs = Number.NEGATIVE_INFINITY
  readonly #saves = new SerialQueue()
  #isClosed = false
  #lost: CliError | undefined

  /** `revision` is that of the stored checkpoint, or 0 if there is none. */
  constructor(cluster: ClusterConnection, key: Key, state: MirrorState, revision: number) {
    this.#cluster = cluster
    this.#key = key
    this.#state = state
    this.#revision = revision
  }

  get state(): MirrorState {
    return this.#state
  }

  /** The change is stored by the next save or renewal. */
  update(changes: Partial<MirrorState>): void {
    this.#state = { ...this.#state, ...changes }
  }

  /** Acquires the lease. Rejects if another process acquired it first. */
  async take(): Promise<void> {
    await this.#cluster.retry(() => this.save())
    void this.#renew()
  }

  /** Resolves when the lease is fresh enough for a write. */
  async hold(): Promise<void> {
    if (this.#cluster.session.context.clock.nowMs() - this.#savedMs >= HELD_MS) await this.save()
    this.check()
  }

  /** Throws once the checkpoint has been taken over or deleted. */
  check(): void {
    if (this.#lost !== undefined) throw this.#lost
  }

  /** Saves are serialised, because each one is conditional on the revision of the previous one. */
  save(writer: LeaseHolder | null = this.#holder): Promise<void> {
    return this.#saves.run(() => this.#write(writer))
  }

  /** Releases the lease, so that the next process can start at once. */
  async release(): Promise<void> {
    this.#isClosed = true
    if (this.#lost === undefined)
      await Promise.race([ignoring(this.save(null)), sleep(this.#cluster.session.context.clock, RELEASE_TIMEOUT_MS)])
  }

  /** Deletes the checkpoint of a mirror that never started. */
  async remove(): Promise<void> {
    this.#isClosed = true
    await this.#saves.settled()
    const operation = { kind: 'delete', key: this.#key, condition: atRevision(this.#revision) } as const
    await ignoring(callData(this.#cluster.session.client, (data, call) => data.delete(operation, call)))
  }

  async #renew(): Promise<void> {
    while (!this.#isClosed && this.#lost === undefined) {
      await sleep(this.#cluster.session.context.clock, RENEW_MS)
      // The next write saves again and reports the error.
      if (!this.#isClosed) await ignoring(this.save())
    }
  }

  async #write(writer: LeaseHolder | null): Promise<void> {
    this.check()
    const { clock } = this.#cluster.session.context
    const sentMs = clock.nowMs()
    const savedAt = new Date(clock.wallMs()).toISOString()
    const document: CheckpointDocument = {
      format: 1,
      run: this.run,
      ...this.#state,
      writer,
      savedAt,
    }
    this.#revision = (await this.#put(JSON.stringify(document))) ?? (await this.#resolveOutcome())
    this.#savedMs = sentMs
  }

  /** Returns the new revision, or undefined if the condition failed or the outcome is unknown. */
  async #put(text: string): Promise<number | undefined> {
    try {
      const put = {
        kind: 'put',
        key: this.#key,
        value: Buffer.from(text),
        condition: atRevision(this.#revision),
      } as const
      return (await callData(this.#cluster.session.client, (data, call) => data.put(put, call))).result.revision
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      if (error.exitCode !== EXIT.unknownOutcome && error.code !== 'PRECONDITION_FAILED') throw error
      return undefined
    }
  }

  /** Returns the stored revision if this process still owns the checkpoint. */
  async #resolveOutcome(): Promise<number> {
    const now = await readCheckpoint(this.#cluster, this.#key)
    if (now?.document.run === this.run) return now.revision
    if ((now?.revision ?? 0) === this.#revision)
      throw new CliError(EXIT.unavailable, 'UNAVAILABLE', 'the mirror could not save its checkpoint')
    this.#lost = lostTo(now?.document.writer)
    throw this.#lost
  }
}

function lostTo(writer: LeaseHolder | null | undefined): CliError {
  const why =
    writer === undefined
      ? 'its checkpoint was deleted from the target'
      : `another process has taken over${writer === null ? '' : ` (${writer.pid} on ${writer.host})`}`
  return new CliError(EXIT.precondition, 'PRECONDITION_FAILED', `the mirror stopped: ${why}`)
}

/** Ignores operational errors of best-effort work. */
async function ignoring(work: Promise<unknown>): Promise<void> {
  try {
    await work
  } catch (error) {
    if (!(error instanceof CliError)) throw error
  }
}

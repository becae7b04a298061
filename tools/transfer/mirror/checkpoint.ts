/**
 * What a mirror notes in its target: how far it is, so that the next process goes on there, and who writes, so that two never do. Only who knows the latest note can write the next one; a process that cannot does
 * not write anything else either. Deleting the note ends the mirror.
 */
import { randomUUID } from 'node:crypto'
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes } from '../../../src/base/index.ts'
import { CliError, EXIT, keyPath, printable } from '../../cli/index.ts'
import { isGone, type ProcessName, thisProcess } from '../../cli/other-process.ts'
import { pause } from '../../cli/retry.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import type { TargetEntry } from '../plan.ts'

export interface MirrorState {
  /** Where the source was, for people and for comparison. */
  readonly from: readonly string[]
  /** In the source: everything up to here is in the target, as far as it is copied. */
  readonly position: string | null
  /** Base64 of the key up to which it is copied; null: all of it. */
  readonly copiedTo: string | null
  /** In the target: up to here nobody else had written. */
  readonly guard: string | null
  /** What the mirror was about to write there after that: see `nameOf`. */
  readonly writing: readonly string[]
  /** The target's revisions are above this. */
  readonly revisionsAbove: number
  /** The ids of the source cluster. Absent in checkpoints of release 0.2.0. */
  readonly sourceIds?: readonly string[]
}

interface CheckpointDocument extends MirrorState {
  readonly format: 1
  /** Makes release 0.2.0 check TTLs when it resumes. Later releases always do. */
  readonly hasLifetimes: true
  /** Of the process that has written it; nobody else ever says the same. */
  readonly run: string
  /** Null: nobody writes. */
  readonly writer: ProcessName | null
  readonly savedAt: string
}

interface Stored {
  readonly document: CheckpointDocument
  readonly revision: number
}

/** While a mirror runs, its note is written again this often at least. */
const RENEW_MS = 3_000
/** How long the latest note lets a process write. */
const HELD_MS = 2_000
/** Longer than that and a request. */
const SILENT_MS = 15_000
const POLL_MS = 500
/** Without a goodbye the next process finds out by itself. */
const RELEASE_TIMEOUT_MS = 5_000

/** Undefined where there is none. Rejects with CliError for what is no note. */
export async function readCheckpoint(cluster: ClusterConnection, key: Key): Promise<Stored | undefined> {
  const [entry] = await cluster.read([key])
  if (entry === undefined) return undefined
  const stored = parseCheckpoint(entry)
  if (stored !== undefined) return stored
  const message = `${printable(key)} in the ${cluster.name} holds no note of a mirror that this release knows`
  throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', message)
}

/** Undefined for what somebody else has written. */
export function parseCheckpoint({ value, revision }: TargetEntry): Stored | undefined {
  try {
    const document = JSON.parse(value.toString('utf8')) as CheckpointDocument | null
    return document?.format === 1 ? { document, revision } : undefined
  } catch {
    // The only error of JSON.parse is malformed text.
    return undefined
  }
}

/** Whether a mirror writes there now. Of one on another machine that takes some time to find out. */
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
    await pause(context, POLL_MS)
    const now = await readCheckpoint(cluster, key)
    if (now === undefined || now.document.writer === null) return false
    if (now.revision !== revision) return true
  }
  return false
}

export class Checkpoint {
  readonly #cluster: ClusterConnection
  readonly #key: Key
  /** Of this process, in every note that it writes. */
  readonly run = randomUUID()
  #state: MirrorState
  #revision: number
  #savedMs = Number.NEGATIVE_INFINITY
  #saving: Promise<void> = Promise.resolve()
  #isClosed = false
  #lost: CliError | undefined

  /** `revision`: of the note that is there; 0 where there is none. */
  constructor(cluster: ClusterConnection, key: Key, state: MirrorState, revision: number) {
    this.#cluster = cluster
    this.#key = key
    this.#state = state
    this.#revision = revision
  }

  get state(): MirrorState {
    return this.#state
  }

  /** Is written down within seconds. */
  update(changes: Partial<MirrorState>): void {
    this.#state = { ...this.#state, ...changes }
  }

  /** From now on this process writes. Rejects with CliError when another one was faster. */
  async take(): Promise<void> {
    await this.#cluster.retry(() => this.save())
    void this.#renew()
  }

  /** Resolves when this process may write, because it has written the note a moment ago. Rejects as `save` does. */
  async hold(): Promise<void> {
    if (this.#cluster.session.context.clock.nowMs() - this.#savedMs >= HELD_MS) await this.save()
    this.check()
  }

  /** Throws once the note is somebody else's, or gone. */
  check(): void {
    if (this.#lost !== undefined) throw this.#lost
  }

  /** Rejects with CliError when nobody answers, and once another process writes. One after the other, because each needs the revision of the one before. */
  save(writer: ProcessName | null = thisProcess()): Promise<void> {
    const saving = this.#saving.then(() => this.#write(writer))
    this.#saving = saving.catch(() => {})
    return saving
  }

  /** Lets the next process go on at once. Where the target does not answer, that waits a little. */
  async release(): Promise<void> {
    this.#isClosed = true
    if (this.#lost === undefined)
      await Promise.race([ignoring(this.save(null)), pause(this.#cluster.session.context, RELEASE_TIMEOUT_MS)])
  }

  /** Nothing was written for it. */
  async remove(): Promise<void> {
    this.#isClosed = true
    await this.#saving
    await ignoring(this.#request('DELETE'))
  }

  async #renew(): Promise<void> {
    while (!this.#isClosed && this.#lost === undefined) {
      await pause(this.#cluster.session.context, RENEW_MS)
      // A mirror that wants to write meanwhile asks again and hears why.
      if (!this.#isClosed) await ignoring(this.save())
    }
  }

  async #write(writer: ProcessName | null): Promise<void> {
    this.check()
    const { clock } = this.#cluster.session.context
    const sentMs = clock.nowMs()
    const savedAt = new Date(clock.wallMs()).toISOString()
    const document: CheckpointDocument = {
      format: 1,
      hasLifetimes: true,
      run: this.run,
      ...this.#state,
      writer,
      savedAt,
    }
    this.#revision = (await this.#put(JSON.stringify(document))) ?? (await this.#resolveOutcome())
    this.#savedMs = sentMs
  }

  /** Undefined where another note is there: perhaps this one, of which the answer was lost. */
  async #put(text: string): Promise<number | undefined> {
    try {
      const { headers } = await this.#request('PUT', text)
      return Number(headers['flotilla-revision'])
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      if (error.exitCode !== EXIT.unknownOutcome && error.code !== 'PRECONDITION_FAILED') throw error
      return undefined
    }
  }

  /** The revision of the note, if this process has written it. */
  async #resolveOutcome(): Promise<number> {
    const now = await readCheckpoint(this.#cluster, this.#key)
    if (now?.document.run === this.run) return now.revision
    if ((now?.revision ?? 0) === this.#revision)
      throw new CliError(EXIT.unavailable, 'UNAVAILABLE', 'the note of the mirror could not be written')
    this.#lost = lostTo(now?.document.writer)
    throw this.#lost
  }

  #request(method: 'PUT' | 'DELETE', text?: string) {
    const condition = this.#revision === 0 ? { 'If-None-Match': '*' } : { 'If-Match': `"${this.#revision}"` }
    return this.#cluster.session.client.send({
      method,
      path: keyPath(latin1ToBytes(this.#key)),
      headers: condition,
      ...(text === undefined ? {} : { body: Buffer.from(text, 'utf8') }),
    })
  }
}

function lostTo(writer: ProcessName | null | undefined): CliError {
  const why =
    writer === undefined
      ? 'somebody has deleted its note in the target'
      : `another process has taken over${writer === null ? '' : ` (${writer.pid} on ${writer.host})`}`
  return new CliError(EXIT.precondition, 'PRECONDITION_FAILED', `the mirror has ended: ${why}`)
}

/** What nobody can tell now is found out later. */
async function ignoring(work: Promise<unknown>): Promise<void> {
  try {
    await work
  } catch (error) {
    if (!(error instanceof CliError)) throw error
  }
}

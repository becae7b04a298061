/**
 * Asynchronous replication between two clusters: runs the transfer engine and checkpoints its progress in the target.
 */
import { sleep, utf8Encode } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenReaches, tokenRevision } from '../../../src/router/index.ts'
import { CliError, EXIT, keyOf } from '../../cli/index.ts'
import { type ClusterConnection, expiryTime } from '../cluster-connection.ts'
import { Transfer } from '../engine.ts'
import { isUserKey, keyFromBase64, keyToBase64, spanOf } from '../keys.ts'
import { raiseRevisions } from '../raise-revisions.ts'
import type { ScanPage } from '../scan.ts'
import { FlotillaSource } from '../sources/flotilla.ts'
import type { Checkpoint } from './checkpoint.ts'
import { RangeOwnership } from './range-ownership.ts'
import type { AcquiredTarget, MirrorPair } from './take-target.ts'
import { TargetGuard } from './target-guard.ts'

const POLL_MS = 50
const SAMPLE_EVERY_MS = 2_000
const TOLERANCE_MS = 2_000

interface Goal {
  readonly position: string
  readonly sampledMs: number
  readonly sampledWallMs: number
}

/**
 * Measures replication lag. It samples the source's position, and once the mirror reaches that position, all writes
 * acknowledged before the sample are known to be in the target.
 */
class CaughtUp {
  readonly #source: ClusterConnection
  readonly #span: KeySpan
  readonly #sampling = new AbortController()
  #goal: Goal | undefined
  #proven: Goal | undefined
  #isSampling = false
  #sampledMs = Number.NEGATIVE_INFINITY

  constructor(source: ClusterConnection, span: KeySpan) {
    this.#source = source
    this.#span = span
  }

  /** The monotonic time of the latest sample that the mirror has reached. */
  get provenMs(): number | undefined {
    return this.#proven?.sampledMs
  }

  get provenWallMs(): number | undefined {
    return this.#proven?.sampledWallMs
  }

  /** Whether a position of the source is waiting to be reached. */
  get hasGoal(): boolean {
    return this.#goal !== undefined
  }

  close(): void {
    this.#sampling.abort()
  }

  /** Records that the target is complete up to `position`. */
  reached(position: string): void {
    if (this.#goal !== undefined && tokenReaches(this.#span, position, this.#goal.position)) {
      this.#proven = this.#goal
      this.#goal = undefined
    }
    const isDue = this.#source.session.context.clock.nowMs() - this.#sampledMs >= SAMPLE_EVERY_MS
    if (isDue && this.#goal === undefined && !this.#isSampling) void this.#sample()
  }

  /** Discards the samples, because a comparison is running. */
  reset(): void {
    this.#goal = undefined
    this.#proven = undefined
  }

  async #sample(): Promise<void> {
    const { clock } = this.#source.session.context
    this.#isSampling = true
    const [sampledMs, sampledWallMs] = [clock.nowMs(), clock.wallMs()]
    this.#sampledMs = sampledMs
    try {
      const position = await this.#source.position(this.#span, this.#sampling.signal)
      this.#goal = { position, sampledMs, sampledWallMs }
      this.#source.markReachable()
    } catch (error) {
      if (this.#sampling.signal.aborted) return
      if (!(error instanceof CliError)) throw error
      // The engine's own requests report all other errors.
      if (error.exitCode === EXIT.unavailable) this.#source.markUnreachable(error)
    }
    this.#isSampling = false
  }
}

/** Learns the TTLs of the source's keys by scanning them once. The change stream reports later changes. */
class TtlSweep {
  /** Whether this process has checked the TTL of every key. */
  hasCompleted = false
  readonly #source: ClusterConnection
  readonly #transfer: Transfer
  readonly #pages: AsyncGenerator<ScanPage>

  constructor(source: ClusterConnection, span: KeySpan, transfer: Transfer) {
    this.#source = source
    this.#pages = source.scanKeys(span)
    this.#transfer = transfer
  }

  /** Checks one page. */
  async step(): Promise<void> {
    const page = await this.#pages.next()
    const nowMs = this.#source.session.context.clock.nowMs()
    if (page.done === true) {
      this.hasCompleted = true
      return
    }
    for (const item of page.value.items) {
      const expiresAtMs = expiryTime(item.expiresIn, nowMs)
      const key = keyOf(item)
      if (expiresAtMs === undefined || !isUserKey(key)) continue
      const knownMs = this.#transfer.expiryOf(key) ?? Number.POSITIVE_INFINITY
      if (Math.abs(expiresAtMs - knownMs) > TOLERANCE_MS) this.#transfer.refresh(key)
    }
  }
}

export class Mirror {
  readonly transfer: Transfer
  readonly caughtUp: CaughtUp
  readonly #source: FlotillaSource
  readonly #target: ClusterConnection
  readonly #span: KeySpan
  readonly #checkpoint: Checkpoint
  readonly #guard: TargetGuard
  readonly #sweep: TtlSweep
  /** The source revision at which the target's revision floor is raised again. */
  #raiseAt = 0

  constructor({ source, target, prefix }: MirrorPair, { checkpoint, identity }: AcquiredTarget) {
    const span = spanOf(utf8Encode(prefix))
    const { position, copiedTo } = checkpoint.state
    this.#source = new FlotillaSource(source, span, position ?? undefined)
    this.#target = target
    this.#span = span
    this.#checkpoint = checkpoint
    this.#guard = new TargetGuard({ target, span, onStale: (key) => this.transfer.refresh(key) })
    // The source may be lost for good, in which case the first write to the target must stop the mirror.
    source.waiting = () => this.#guard.check()
    const ownership = new RangeOwnership(target, span, this.#guard, checkpoint)
    this.transfer = new Transfer({
      source: this.#source,
      identity,
      target,
      span,
      addedPrefix: '',
      ownership,
      isFollowing: true,
    })
    if (copiedTo !== null) this.transfer.compare(keyFromBase64(copiedTo))
    this.caughtUp = new CaughtUp(source, span)
    this.#sweep = new TtlSweep(source, span, this.transfer)
  }

  /** Whether the target has everything that the source had acknowledged at some time during this run. */
  get isCaughtUp(): boolean {
    return !this.transfer.isComparing && this.caughtUp.provenMs !== undefined
  }

  /** Runs until `isDone` returns true. `replace` permits mass deletion in the first comparison. */
  async run(replace: boolean, isDone: () => boolean): Promise<void> {
    const { transfer } = this
    await this.#start()
    transfer.allowsMassDelete = replace
    while (!isDone()) {
      this.#target.interrupted()
      this.#checkpoint.check()
      this.#guard.check()
      const wasBusy = await transfer.step()
      await this.#recordProgress()
      if (transfer.isComparing) continue
      transfer.allowsMassDelete = false
      if (!this.#sweep.hasCompleted) await this.#sweep.step()
      if (!wasBusy && this.#sweep.hasCompleted) await sleep(this.#target.session.context.clock, POLL_MS)
    }
    // A switchover follows, so the floor must also exceed those of clusters that were restored since the start.
    await this.#raiseRevisions()
    await this.#guard.renew()
    this.#recordGuard()
  }

  /** Saves the checkpoint and releases it to the next process. */
  async close(): Promise<void> {
    await this.#source.close()
    this.caughtUp.close()
    await this.#checkpoint.release()
    this.#guard.close()
  }

  async #start(): Promise<void> {
    const { guard, writing } = this.#checkpoint.state
    if (guard !== null) return await this.#guard.resume(guard, writing)
    // The first comparison covers any changes that this call returns.
    await this.#source.changes()
    await this.#raiseRevisions()
    const { suspendTotals } = await import('./target-totals.ts')
    await suspendTotals(this.#target, this.#span)
    await this.#guard.begin()
    this.#checkpoint.update({ position: this.#source.position ?? null, guard: this.#guard.position ?? null })
    await this.#target.retry(() => this.#checkpoint.save())
  }

  async #recordProgress(): Promise<void> {
    const { transfer } = this
    const { position } = this.#source
    this.#recordGuard()
    if (transfer.isComparing) this.caughtUp.reset()
    if (position === undefined || transfer.hasPending) return
    const isProvable = !transfer.isComparing && this.#sweep.hasCompleted
    // A position from a replaced source must be neither saved nor reported as caught up.
    if (position !== this.#checkpoint.state.position || (isProvable && this.caughtUp.hasGoal))
      await transfer.verifySource()
    const copiedTo = transfer.isComparing ? keyToBase64(transfer.cursor ?? '') : null
    this.#checkpoint.update({ position, copiedTo, sourceIds: transfer.identity.ids })
    if (isProvable) this.caughtUp.reached(position)
    if (tokenRevision(this.#span, position) >= this.#raiseAt) await this.#raiseRevisions()
  }

  #recordGuard(): void {
    if (this.#guard.isSettled) this.#checkpoint.update({ guard: this.#guard.position ?? null, writing: [] })
  }

  /** Keeps the target's revisions above the source's, so that fencing tokens still increase after a switchover. */
  async #raiseRevisions(): Promise<void> {
    const revision = tokenRevision(this.#span, this.#source.position ?? '')
    try {
      const revisionsAbove = await this.#target.retry(() => raiseRevisions(this.#target.session, revision))
      this.#checkpoint.update({ revisionsAbove })
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== 'PERMISSION_DENIED') throw error
      // A token with the write role suffices while the existing floor is above the source.
      const message = "the target's token must have the admin role, to raise its revisions above those of the source"
      if (revision >= this.#checkpoint.state.revisionsAbove) throw new CliError(error.exitCode, error.code, message)
    }
    this.#raiseAt = (revision + this.#checkpoint.state.revisionsAbove) / 2
  }
}

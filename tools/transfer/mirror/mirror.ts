/**
 * Follows one cluster into another: copies what is there, and takes over what changes, for as long as it runs. The source only says which keys have changed; each is then read, and written as it is now. So keys never go back to an older
 * value, whatever is told or written twice.
 *
 * One thing is done at a time, and everything that was read before something else was written is written before anything else is read. Sites wait for clusters that do not answer, so all that arrives here is an end.
 */
import type { Key } from '../../../shard-map/index.ts'
import { utf8Encode } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenRevision } from '../../../src/router/index.ts'
import { CliError, write } from '../../cli/index.ts'
import { pause } from '../../cli/retry.ts'
import { splitBatches, type Touch } from '../batches.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { ExpirySchedule } from '../expiry-schedule.ts'
import { inParts } from '../in-parts.ts'
import { KeyStream } from '../key-stream.ts'
import {
  deleteOf,
  type Entry,
  jsonKeyOf,
  keyOf,
  LIFETIMES_APART_MAX,
  putOf,
  spanOf,
  ttlOf,
  type Write,
} from '../keys.ts'
import { raiseRevisions, revisionAbove } from '../raise-revisions.ts'
import { CaughtUp } from './caught-up.ts'
import type { Checkpoint } from './checkpoint.ts'
import { Copying } from './copying.ts'
import type { Ends, Taken } from './take-target.ts'
import { keyDigest, TargetGuard } from './target-guard.ts'

/** Changed keys that are remembered; the source is not listened to while there are more. */
const CHANGED_MAX = 100_000
/** Keys that are read and written before the mirror looks at anything else. */
const KEYS_AT_ONCE = 500
const LOOK_MS = 50
/** A stream that tells nothing for so long may have nothing to tell. */
const QUIET_MS = 500

export class Mirror {
  /** Keys of the source that copying has gone through. */
  copied = 0
  /** Writes that this took in the target. */
  differed = 0
  /** Keys that have changed since, each as often as it was taken over. */
  changes = 0
  readonly caughtUp: CaughtUp
  readonly #source: ClusterConnection
  readonly #target: ClusterConnection
  readonly #span: KeySpan
  readonly #note: Checkpoint
  readonly #guard: TargetGuard
  readonly #lifetimes: ExpirySchedule
  readonly #changed = new Set<Key>()
  /** Keys that the target may delete too early. */
  readonly #aged = new Set<Key>()
  #stream: KeyStream
  #copying: Copying
  /** From here on the source has yet to be asked for keys that go by themselves; undefined when it was. */
  #sweep: Key | undefined
  #outages = 0
  #isWriting = false

  constructor({ source, target, prefix }: Ends, note: Checkpoint) {
    this.#source = source
    this.#target = target
    this.#span = spanOf(utf8Encode(prefix))
    this.#note = note
    this.#guard = new TargetGuard({ target, span: this.#span, onStale: (key) => this.#changed.add(key) })
    // A source that is lost may never answer again, and its writers have moved.
    source.waiting = () => {
      if (!this.#isWriting) this.#guard.check()
    }
    this.caughtUp = new CaughtUp(source, this.#span)
    this.#lifetimes = new ExpirySchedule(this.#nowMs)
    this.#stream = this.#newStream()
    this.#copying = this.#newCopying(this.#span.start)
  }

  get isCopying(): boolean {
    return this.#copying.reached !== undefined
  }

  /** Whether everything is in the target that the source had acknowledged at some moment of this run. */
  get isCaughtUp(): boolean {
    return !this.isCopying && this.#sweep === undefined && this.caughtUp.provenMs !== undefined
  }

  /** Until `isEnough`, or something ends it: then it rejects with CliError. */
  async run({ isResumed }: Taken, isEnough: () => boolean): Promise<void> {
    await (isResumed ? this.#resume() : this.#begin())
    for (;;) {
      this.#source.interrupted()
      this.#stream.check()
      this.#note.check()
      this.#guard.check()
      if (this.#stream.isCompacted) await this.#beginAnew()
      const wasBusy = await this.#work()
      this.#noteGuard()
      if (isEnough()) break
      if (!wasBusy) await pause(this.#source.session.context, LOOK_MS)
    }
    await this.#guard.renew()
    this.#noteGuard()
  }

  /** Lets the next process go on where this one is. */
  async close(): Promise<void> {
    this.#stream.close()
    this.caughtUp.close()
    await this.#note.release()
    this.#guard.close()
  }

  // ---- how it begins -------------------------------------------------------------------------------------------------

  async #begin(): Promise<void> {
    await this.#stream.open(undefined)
    await this.#raiseRevisions()
    await this.#guard.begin()
    this.#note.update({ position: this.#stream.position ?? null, guard: this.#guard.position ?? null })
    // So that the next process knows what is written from here on for the mirror's own.
    await this.#target.retry(() => this.#note.save())
  }

  async #resume(): Promise<void> {
    const { position, guard, writing, copiedTo, hasLifetimes } = this.#note.state
    this.#copying = this.#newCopying(copiedTo === null ? undefined : Buffer.from(copiedTo, 'base64').toString('latin1'))
    if (hasLifetimes) this.#sweep = this.#span.start
    await this.#stream.open(position ?? undefined)
    await this.#guard.resume(guard ?? '', writing)
  }

  /** Some changes of the source will never be told: everything is compared. */
  async #beginAnew(): Promise<void> {
    const { stderr } = this.#source.session.context
    await write(stderr, 'warning: the source does not have the history any more; everything is compared again\n')
    this.#changed.clear()
    this.caughtUp.reset()
    this.#stream = this.#newStream()
    await this.#stream.open(undefined)
    await this.#raiseRevisions()
    this.#copying = this.#newCopying(this.#span.start)
  }

  /** So that revisions from the source are old ones in the target, for clients that come with them after a switch. */
  async #raiseRevisions(): Promise<void> {
    const revisionsAbove = revisionAbove(tokenRevision(this.#span, this.#stream.position ?? ''))
    if (revisionsAbove <= this.#note.state.revisionsAbove) return
    try {
      await this.#target.retry(() => raiseRevisions(this.#target.session, revisionsAbove, undefined))
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== 'PERMISSION_DENIED') throw error
      const message =
        'to begin, a mirror needs a token of role admin for the target; to go on, one of role write will do'
      throw new CliError(error.exitCode, error.code, message)
    }
    this.#note.update({ revisionsAbove })
  }

  #newStream(): KeyStream {
    return new KeyStream(
      this.#source,
      this.#span,
      ({ key }) => this.#changed.add(key),
      () => this.#changed.size < CHANGED_MAX,
    )
  }

  #newCopying(from: Key | undefined): Copying {
    return new Copying(
      {
        source: this.#source,
        target: this.#target,
        span: this.#span,
        reads: (start) => this.#forgetFrom(start),
        write: async (writes) => void (await this.#write(writes)),
      },
      from,
    )
  }

  // ---- what it does --------------------------------------------------------------------------------------------------

  /** Answers whether there was something to do. */
  async #work(): Promise<boolean> {
    // Read before the keys are taken: what is told later has a later position.
    const { position } = this.#stream
    const { reached } = this.#copying
    const changed = this.#takeChanged(reached)
    const aged = [...new Set([...this.#lifetimes.take(this.#nowMs), ...this.#aged])]
    this.#aged.clear()
    await inParts(changed, KEYS_AT_ONCE, (keys) => this.#takeOver(keys))
    await inParts(aged, KEYS_AT_ONCE, (keys) => this.#extend(keys))
    // Both together: what changes in the next part is not taken over yet.
    if (position !== undefined) this.#note.update({ position, copiedTo: textOf(reached) })
    if (this.isCopying) await this.#copy()
    else if (position !== undefined && this.caughtUp.reached(position) && this.#stream.silentMs >= QUIET_MS)
      this.#stream.reconnect()
    if (this.#sweep !== undefined) await this.#lookForLifetimes(this.#sweep)
    return changed.length > 0 || this.isCopying || this.#sweep !== undefined
  }

  /** Of keys that copying has yet to come to, it will find out by itself. */
  #takeChanged(reached: Key | undefined): readonly Key[] {
    const taken = [...this.#changed].filter((key) => reached === undefined || key < reached)
    for (const key of taken) this.#changed.delete(key)
    return taken
  }

  #forgetFrom(start: Key): void {
    for (const key of this.#changed) if (key >= start) this.#changed.delete(key)
  }

  async #copy(): Promise<void> {
    const { entries, written } = await this.#copying.step()
    // What was the same may live a little shorter there.
    for (const entry of entries) this.#noteLifetime(entry, LIFETIMES_APART_MAX)
    this.copied += entries.length
    this.differed += written
  }

  async #takeOver(keys: readonly Key[]): Promise<void> {
    const found = await this.#source.read(keys)
    await this.#write(keys.map((key, place) => writeOf(key, found[place])))
    for (const [place, key] of keys.entries()) {
      const entry = found[place]
      if (entry?.expiresIn === undefined) this.#lifetimes.forget(key)
      else this.#noteLifetime(entry)
    }
    this.changes += keys.length
  }

  /** Gives keys of the target the time that they have in the source, where that has become more. */
  async #extend(keys: readonly Key[]): Promise<void> {
    const found = await this.#source.read(keys)
    const short = found.filter((entry) => entry !== undefined && this.#isShort(entry)) as (Entry & {
      expiresIn: number
    })[]
    const touches = short.map(
      (entry): Touch => ({ op: 'touch', ...jsonKeyOf(keyOf(entry)), ttl: ttlOf(entry.expiresIn) }),
    )
    const missing = await this.#write(touches)
    await this.#write(short.filter((entry) => missing.has(keyOf(entry))).map(putOf))
    for (const entry of short) this.#noteLifetime(entry)
  }

  #isShort(entry: Entry): boolean {
    return entry.expiresIn !== undefined && this.#lifetimes.isShort(keyOf(entry), ttlOf(entry.expiresIn), this.#nowMs)
  }

  #noteLifetime(entry: Entry, shorter = 0): void {
    if (entry.expiresIn === undefined) return
    this.#lifetimes.has(keyOf(entry), ttlOf(entry.expiresIn) - shorter, this.#nowMs)
    if (!this.#note.state.hasLifetimes) this.#note.update({ hasLifetimes: true })
  }

  /** What a process knew of lifetimes is gone with it, and somebody may have extended them since. */
  async #lookForLifetimes(start: Key): Promise<void> {
    const { items, end } = await this.#source.page({ start, end: this.#span.end }, true)
    for (const item of items) if (item.expiresIn !== undefined) this.#aged.add(keyOf(item))
    this.#sweep = end === this.#span.end ? undefined : end
  }

  /** Answers those that were to be touched and are not there. */
  async #write(writes: readonly Write[]): Promise<ReadonlySet<Key>> {
    const missing = new Set<Key>()
    if (writes.length === 0) return missing
    await this.#guard.settle()
    this.#noteGuard(writes)
    await this.#target.retry(() => this.#note.save())
    for (const part of splitBatches(writes)) {
      // Somebody else may have written while nobody could be heard.
      while (this.#outages !== this.#target.outages) {
        this.#outages = this.#target.outages
        await this.#guard.renew()
      }
      this.#isWriting = true
      const results = await this.#target.write(part, () => this.#note.hold())
      this.#guard.wrote(part, results)
      this.#isWriting = false
      for (const [place, { found }] of results.entries()) {
        const write = part[place]
        if (write?.op === 'touch' && found === false) missing.add(keyOf(write))
      }
    }
    return missing
  }

  /** So that the next process knows what this one has written, and is about to write. */
  #noteGuard(writes: readonly Write[] = []): void {
    const guard = this.#guard.position ?? null
    if (writes.length > 0) this.#note.update({ guard, writing: writes.map((write) => keyDigest(keyOf(write))) })
    else if (this.#guard.isSettled) this.#note.update({ guard, writing: [] })
  }

  get #nowMs(): number {
    return this.#source.session.context.clock.nowMs()
  }
}

/** In a note. */
function textOf(reached: Key | undefined): string | null {
  return reached === undefined ? null : Buffer.from(reached, 'latin1').toString('base64')
}

function writeOf(key: Key, entry: Entry | undefined): Write {
  return entry === undefined ? deleteOf(key) : putOf(entry)
}

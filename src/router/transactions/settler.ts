/**
 * What becomes of keys that somebody else's transaction holds. The router that commits one finishes it within milliseconds. Where it is gone, the requests that wait for its keys see to it, and so do the leaders
 * of the shards where they lie: they ask the shard of the transaction's home key what became of it, have it given up if nothing has for half a second, and finish it accordingly.
 */
import type { Key } from '../../../shard-map/index.ts'
import { assert } from '../../base/index.ts'
import { encodeKvCommand, type KvHolder, type LockConflict, type ParticipantId } from '../../machine/index.ts'
import {
  type CommittedPart,
  FlotillaError,
  type KeySpan,
  type LockSettler,
  type Reply,
  type Request,
} from '../../protocol/index.ts'
import { route } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import { finishParts } from './finish.ts'

/** A transaction that was prepared is decided in a few milliseconds. */
const PATIENCE_MS = 500
const TIMEOUT_MS = 5_000
/** A store that stops waits for these. */
const QUESTION_MS = 1_000
/** After so many shards that do not answer nobody else is asked: the request that wants to know has other things to do. */
const SILENT_MAX = 3
/** Beyond that, a waiting request asks again. */
const RUNNING_MAX = 1_000

/** Who holds something in a shard, by name; undefined where it does not answer. */
interface ShardHolds extends KeySpan {
  readonly held: ReadonlySet<string> | undefined
}

export class Settler implements LockSettler {
  readonly #context: () => RoutingContext
  readonly #running = new Set<string>()

  constructor(context: () => RoutingContext) {
    this.#context = context
  }

  /** A request waits for it. */
  meet(lock: LockConflict): void {
    this.#begin(lock, PATIENCE_MS)
  }

  /** It has been held for long. */
  settle(lock: LockConflict): void {
    this.#begin(lock, 0)
  }

  /** Which of these hold nothing any more, in any shard. The others are finished now, but for those in shards that do not answer. */
  async finished(parts: readonly CommittedPart[]): Promise<ReadonlySet<CommittedPart>> {
    const known: ShardHolds[] = []
    const finished = new Set<CommittedPart>()
    for (const part of parts) {
      const isHeld = await this.#isHeld(part, known)
      if (isHeld === false) finished.add(part)
      if (isHeld === true) await finishParts(this.#context(), [{ name: part, span: part.span, isCommitted: true }])
      if (known.filter(({ held }) => held === undefined).length >= SILENT_MAX) break
    }
    return finished
  }

  /** In any of the shards that have its keys; undefined where one of them does not answer. `known`: what was asked already, and is now. */
  async #isHeld(part: CommittedPart, known: ShardHolds[]): Promise<boolean | undefined> {
    const { start, end } = part.span
    let isHeld = false
    let from: Key | undefined = start
    while (from !== undefined && (end === undefined || from < end)) {
      const key: Key = from
      let shard = known.find(({ start, end }) => key >= start && (end === undefined || key < end))
      if (shard === undefined) {
        shard = await this.#holdsAt(key)
        known.push(shard)
      }
      if (shard.held === undefined) return undefined
      isHeld ||= shard.held.has(nameOf(part))
      from = shard.end
    }
    return isHeld
  }

  /** A linearizable answer about the shard that has the key. Nothing is ever held again under a number that is not. */
  async #holdsAt(key: Key): Promise<ShardHolds> {
    try {
      const { reply, shard } = await this.#ask(
        key,
        ({ shard, rangeEpoch }) => ({ kind: 'locks', shard, rangeEpoch }),
        QUESTION_MS,
      )
      assert(reply.kind === 'locks', `a question after locks was answered with ${reply.kind}`)
      return { start: shard.start, end: shard.end, held: new Set(reply.locks.map(({ holder }) => nameOf(holder))) }
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error
      // Without a map there is nobody to ask about any key.
      const { start, end } = this.#context().view.locate(key) ?? { start: '', end: undefined }
      return { start, end, held: undefined }
    }
  }

  #begin(lock: LockConflict, patienceMs: number): void {
    const name = `${nameOf(lock.holder)} ${lock.key}`
    if (this.#running.has(name) || this.#running.size >= RUNNING_MAX) return
    this.#running.add(name)
    const run = async (): Promise<void> => {
      try {
        await this.#end(lock, patienceMs)
      } catch (error) {
        // A shard cannot be reached. Requests that wait for the key meet its lock again.
        if (!(error instanceof FlotillaError)) throw error
      } finally {
        this.#running.delete(name)
      }
    }
    void run()
  }

  async #end({ key, holder }: LockConflict, patienceMs: number): Promise<void> {
    let isCommitted = await this.#verdict(holder)
    if (isCommitted === undefined) {
      const { clock } = this.#context()
      if (patienceMs > 0) await new Promise<void>((resolve) => clock.after(patienceMs, resolve))
      isCommitted = (await this.#giveUp(holder)) ? await this.#verdict(holder) : false
    }
    if (isCommitted === undefined) return
    await finishParts(this.#context(), [{ name: holder, span: { start: key, end: `${key}\0` }, isCommitted }])
  }

  /** Whether the part was committed under its number; undefined while that is open. Only the home key's shard can say, by its own time. */
  async #verdict(holder: KvHolder): Promise<boolean | undefined> {
    const { id, home, deadlineMs, part, number } = holder
    const { reply } = await this.#ask(home, ({ shard, rangeEpoch }) => ({
      kind: 'decision',
      shard,
      rangeEpoch,
      home,
      id,
    }))
    assert(reply.kind === 'decision', `a question after a decision was answered with ${reply.kind}`)
    const { decision, clockMs } = reply
    if (decision === undefined) return clockMs >= deadlineMs ? false : undefined
    return decision.isCommitted && decision.parts.some((each) => each.part === part && each.number === number)
  }

  /** Ends an attempt that nothing was decided about. Whether it was committed after all. */
  async #giveUp({ id, home, deadlineMs }: KvHolder): Promise<boolean> {
    const { reply } = await this.#ask(home, ({ shard, rangeEpoch }) => ({
      kind: 'write',
      shard,
      rangeEpoch,
      command: encodeKvCommand({
        kind: 'decide',
        rangeEpoch,
        attempt: { id, home, deadlineMs },
        proposedMs: 0,
        commit: undefined,
      }),
    }))
    assert(reply.kind === 'write' && reply.result.kind === 'decided', 'a transaction was given up with another answer')
    return reply.result.isCommitted
  }

  #ask(
    key: Key,
    request: (shard: { readonly shard: number; readonly rangeEpoch: number }) => Request,
    timeoutMs = TIMEOUT_MS,
  ): Promise<{ readonly reply: Reply; readonly shard: KeySpan }> {
    const context = this.#context()
    const target = {
      shard: () => context.view.locate(key),
      request: ({ id, epoch }: { readonly id: number; readonly epoch: { readonly range: number } }) =>
        request({ shard: id, rangeEpoch: epoch.range }),
      isRead: true,
      anyReplica: false,
    }
    return route(context, target, { timeoutMs })
  }
}

function nameOf({ id, part, number }: ParticipantId): string {
  return `${id}${part}/${number}`
}

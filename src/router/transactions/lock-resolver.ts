/**
 * The lock resolver. A coordinator normally releases its locks within milliseconds. If it has died, another router
 * reads the transaction record in the primary shard, and finishes the participant accordingly:
 *
 * | transaction record                                           | action                               |
 * |--------------------------------------------------------------|--------------------------------------|
 * | committed, and lists this prepare revision                   | apply the intents                    |
 * | aborted, or committed without this prepare revision          | discard the intents                  |
 * | none, and the primary shard's clock has reached the deadline | discard the intents                  |
 * | none, before the deadline                                    | wait for 500 ms, then try to abort   |
 *
 * A blocked request waits at the leader; followers send blocked readers there. The leader passes a lock to its local
 * router, which does not wait, once it has blocked a request for 500 ms or is a second old (`OrphanSweeper`). A rejection
 * identifies the holder too, so that the caller's router also resolves the lock.
 */
import type { Key } from '../../../shard-map/index.ts'
import { assert, rangeContains, sleep } from '../../base/index.ts'
import { encodeKvCommand, type KvHolder, type LockConflict, type ParticipantId } from '../../machine/index.ts'
import {
  type CommittedParticipant,
  FlotillaError,
  type KeySpan,
  type LockResolver,
  type ReplyTo,
  type RequestKind,
  type RequestOf,
} from '../../protocol/index.ts'
import { route } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import { resolveIntents } from './finish.ts'

/** The grace period before an abort. A live coordinator decides within a few milliseconds. */
const GRACE_MS = 500
/** How much of a request's wait at the leader counts towards it. A longer wait may have been for other locks. */
const WAITED_MS_MAX = 200
const TIMEOUT_MS = 5_000
/** Short, because a store's shutdown waits for these queries. */
const QUERY_TIMEOUT_MS = 1_000
/** A sweep stops after this many unresponsive shards, to bound its duration. */
const SILENT_MAX = 3
/** The limit on concurrent resolutions. Blocked requests report further locks again when they retry. */
const RUNNING_MAX = 1_000

/** The participants that hold locks in a shard; undefined if the shard did not respond. */
interface ShardLocks extends KeySpan {
  readonly held: ReadonlySet<string> | undefined
}

export class RouterLockResolver implements LockResolver {
  readonly #context: () => RoutingContext
  readonly #running = new Set<string>()

  constructor(context: () => RoutingContext) {
    this.#context = context
  }

  /** Resolves a lock that blocks a request, aborting its attempt only after the rest of the grace period. */
  resolveConflict(lock: LockConflict, waitedMs: number): void {
    this.#begin(lock, GRACE_MS - Math.min(waitedMs, WAITED_MS_MAX))
  }

  /** Resolves a long-held lock without a grace period. */
  settle(lock: LockConflict): void {
    this.#begin(lock, 0)
  }

  /** Returns the participants that hold no more locks, and finishes the others if their shards are reachable. */
  async finished(parts: readonly CommittedParticipant[]): Promise<ReadonlySet<CommittedParticipant>> {
    const known: ShardLocks[] = []
    const finished = new Set<CommittedParticipant>()
    for (const part of parts) {
      const isHeld = await this.#isHeld(part, known)
      if (isHeld === false) finished.add(part)
      if (isHeld === true) await resolveIntents(this.#context(), [{ name: part, span: part.span, isCommitted: true }])
      if (known.filter(({ held }) => held === undefined).length >= SILENT_MAX) break
    }
    return finished
  }

  /** Checks all shards in the participant's span. Undefined if one does not respond. `known` caches the queries. */
  async #isHeld(part: CommittedParticipant, known: ShardLocks[]): Promise<boolean | undefined> {
    const { start, end } = part.span
    let isHeld = false
    let from: Key | undefined = start
    while (from !== undefined && (end === undefined || from < end)) {
      const key: Key = from
      let shard = known.find((each) => rangeContains(each, key))
      if (shard === undefined) {
        shard = await this.#locksAt(key)
        known.push(shard)
      }
      if (shard.held === undefined) return undefined
      isHeld ||= shard.held.has(nameOf(part))
      from = shard.end
    }
    return isHeld
  }

  /** Linearizably lists the locks of the key's shard. A released prepare revision is never held again. */
  async #locksAt(key: Key): Promise<ShardLocks> {
    try {
      const { reply, shard } = await this.#query(
        key,
        ({ shard, rangeEpoch }) => ({ kind: 'locks', shard, rangeEpoch }),
        QUERY_TIMEOUT_MS,
      )
      return { start: shard.start, end: shard.end, held: new Set(reply.locks.map(({ holder }) => nameOf(holder))) }
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error
      // Without a map, treat the whole key space as unreachable.
      const { start, end } = this.#context().cache.locate(key) ?? { start: '', end: undefined }
      return { start, end, held: undefined }
    }
  }

  #begin(lock: LockConflict, graceMs: number): void {
    // A resolution that is still in its grace period must not delay one that has none.
    const name = `${graceMs > 0} ${nameOf(lock.holder)} ${lock.key}`
    if (this.#running.has(name) || this.#running.size >= RUNNING_MAX) return
    this.#running.add(name)
    const run = async (): Promise<void> => {
      try {
        await this.#end(lock, graceMs)
      } catch (error) {
        // A shard is unreachable. Blocked requests will report the lock again.
        if (!(error instanceof FlotillaError)) throw error
      } finally {
        this.#running.delete(name)
      }
    }
    void run()
  }

  async #end({ key, holder }: LockConflict, graceMs: number): Promise<void> {
    let isCommitted = await this.#verdict(holder)
    if (isCommitted === undefined) {
      const { clock } = this.#context()
      if (graceMs > 0) await sleep(clock, graceMs)
      isCommitted = (await this.#tryAbort(holder)) ? await this.#verdict(holder) : false
    }
    if (isCommitted === undefined) return
    await resolveIntents(this.#context(), [{ name: holder, span: { start: key, end: `${key}\0` }, isCommitted }])
  }

  /** Whether this prepare revision committed, or undefined if undecided. Only the primary shard's clock counts. */
  async #verdict(holder: KvHolder): Promise<boolean | undefined> {
    const { id, home, deadlineMs, part, number } = holder
    const { reply } = await this.#query(home, ({ shard, rangeEpoch }) => ({
      kind: 'decision',
      shard,
      rangeEpoch,
      primaryKey: home,
      id,
    }))
    const { decision, clockMs } = reply
    if (decision === undefined) return clockMs >= deadlineMs ? false : undefined
    return decision.isCommitted && decision.parts.some((each) => each.part === part && each.number === number)
  }

  /** Tries to abort an undecided attempt. Returns true if it committed first. */
  async #tryAbort({ id, home, deadlineMs }: KvHolder): Promise<boolean> {
    const { reply } = await this.#query(home, ({ shard, rangeEpoch }) => ({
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
    assert(reply.result.kind === 'decided', `unexpected result ${reply.result.kind} of an abort`)
    return reply.result.isCommitted
  }

  #query<Kind extends RequestKind>(
    key: Key,
    request: (shard: { readonly shard: number; readonly rangeEpoch: number }) => RequestOf<Kind>,
    timeoutMs = TIMEOUT_MS,
  ): Promise<{ readonly reply: ReplyTo<Kind>; readonly shard: KeySpan }> {
    const context = this.#context()
    const target = {
      shard: () => context.cache.locate(key),
      request: ({ id, epoch }: { readonly id: number; readonly epoch: { readonly range: number } }) =>
        request({ shard: id, rangeEpoch: epoch.range }),
      isRead: true,
      anyReplica: false,
    }
    return route<Kind>(context, target, { timeoutMs })
  }
}

function nameOf({ id, part, number }: ParticipantId): string {
  return `${id}${part}/${number}`
}

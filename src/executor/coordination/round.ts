/**
 * One commit of a lock or queue. It applies the queued commands, undoes renounced grants, and serves the waiters, so a
 * release and the next grant share a log entry. No result is returned before the commit.
 */
import type { Key } from '../../../shard-map/index.ts'
import { present } from '../../base/index.ts'
import type { ReceiptConflict } from '../../machine/index.ts'
import { hasValue, type Operation } from '../../protocol/coordination/index.ts'
import { type CommandOutcome, decodeOutcome, encodeOutcome } from '../../protocol/index.ts'
import type { StoreRouter } from '../../router/index.ts'
import { type Command, commitTimeoutMs } from '../command.ts'
import { type ExecutorContext, KEY_REUSED } from '../group.ts'
import type { Draft } from './draft.ts'
import type { Completion, Evaluation } from './resource.ts'
import type { OpenPoll, Waiter } from './wait-list.ts'

export const ROUND_TIMEOUT_MS = 10_000
/** Commands leave the rest of a round's capacity to the waiters. */
const COMMANDS_FILL = 0.5
const UNDO_FILL = 0.95
/**
 * A caller may have died since it sent its poll. It must poll again before it receives a grant, unless it has waited only
 * this long and the TTL is this short.
 */
const TRUSTED_WAIT_MS = 500
const TRUSTED_TTL_SECONDS = 30
const SUCCESSOR_POSITION = 3
const CONTROL_OPERATIONS: readonly Operation['name'][] = ['locks/renew', 'locks/release', 'queues/renew']
export const ABANDONED = { kind: 'result', json: '{"ok":true}' } as const

export interface Queued {
  readonly command: Command
  readonly operation: Operation
}

interface Served {
  readonly waiter: Waiter
  readonly open: OpenPoll
  readonly complete: Completion
  readonly waited: number
}

/** Renewals and releases name their lease, so they are harmless when they are late, and can join any round. */
export function isControl({ name }: Operation): boolean {
  return CONTROL_OPERATIONS.includes(name)
}

export class Round {
  readonly applied: (Queued & { readonly outcome: CommandOutcome })[] = []
  readonly served: Served[] = []
  /** Whether waiters remain that this round had no capacity to consider. */
  hasMore = false
  readonly #context: ExecutorContext
  readonly #draft: Draft
  readonly #evaluation: Evaluation
  /** Fixed before the first read: a poll that arrived after a read must not be answered from that read. */
  readonly #polls: Map<string, { readonly waiter: Waiter; readonly open: OpenPoll | undefined }>
  /** The waiters whose earlier grants are undone by the commit. */
  readonly #cleared = new Set<Waiter>()

  constructor(context: ExecutorContext, draft: Draft, evaluation: Evaluation, waiters: readonly Waiter[]) {
    this.#context = context
    this.#draft = draft
    this.#evaluation = evaluation
    this.#polls = new Map(waiters.map((waiter) => [waiter.request, { waiter, open: waiter.open }]))
  }

  async evaluate(queued: readonly Queued[]): Promise<void> {
    const abandons: Queued[] = []
    const renounced = new Set<string>()
    await this.#evaluation.fetch(queued.map(({ operation }) => operation))
    for (const { command, operation } of queued) {
      if (operation.name === 'locks/abandon' || operation.name === 'queues/abandon') {
        abandons.push({ command, operation })
        renounced.add(operation.grant ?? operation.request)
      } else if (this.#draft.fill < COMMANDS_FILL) {
        const json = JSON.stringify(await this.#evaluation.apply(operation))
        this.applied.push({ command, operation, outcome: { kind: 'result', json } })
      }
    }
    this.hasMore = !(await this.#undo(renounced))
    if (this.hasMore) return
    for (const each of abandons) this.applied.push({ ...each, outcome: ABANDONED })
    this.hasMore = !(await this.#serve())
    if (this.served[0]?.open.poll.name === 'locks/acquire') this.#prepareSuccessor()
  }

  /**
   * Commits, responds to the commands, and returns the revisions of the puts. Returns undefined if a command had run
   * before; nothing is then written, and only such commands have a response.
   */
  async commit(instance: Key): Promise<Map<Key, number> | undefined> {
    const keyed = this.applied.filter(({ command }) => command.request.once !== undefined)
    if (keyed.length > 0) {
      // Receipts are stored by the shard of the instance key, so that key must be part of the transaction.
      await this.#draft.fetch([instance])
      this.#draft.get(instance)
    }
    const { request } = this.#draft
    const { results, conflicts } = await this.#send(instance, request, keyed)
    if (conflicts !== undefined) {
      for (const [i, { command }] of keyed.entries()) replay(command, conflicts[i])
      return undefined
    }
    for (const waiter of this.#cleared) waiter.mayHold = false
    for (const { command, outcome } of this.applied) command.complete(outcome)
    const revisions = new Map<Key, number>()
    for (const [i, { key }] of request.operations.entries()) {
      const result = results[i]
      if (result?.kind === 'put' && result.revision > 0) revisions.set(key, result.revision)
    }
    return revisions
  }

  async #send(
    instance: Key,
    request: Draft['request'],
    keyed: Round['applied'],
  ): ReturnType<StoreRouter['commitReceipts']> {
    const { router } = this.#context
    const grows =
      this.applied.some(({ operation }) => addsData(operation)) || this.served.some(({ open }) => addsData(open.poll))
    const changes = this.applied.flatMap(({ command, operation }) => (isControl(operation) ? [] : command))
    const leftMs = changes.length === 0 ? ROUND_TIMEOUT_MS : commitTimeoutMs(changes, this.#context.clock.nowMs())
    const options = {
      timeoutMs: Math.min(ROUND_TIMEOUT_MS, leftMs),
      revisions: true,
      usesReserve: !grows,
      isControl: changes.length < this.applied.length,
    }
    const items = keyed.map(({ command, outcome }) => ({
      ...present(command.request.once, 'the idempotency key of a command'),
      outcome: encodeOutcome(outcome),
    }))
    if (items.length > 0) return await router.commitReceipts(request, { instance, items }, options)
    const isSingleRead = request.operations.length === 0 && request.checks.length <= 1
    return isSingleRead ? { results: [] } : await router.commit(request, options)
  }

  /** Returns false if more grants remain than the round can undo. */
  async #undo(renounced: ReadonlySet<string>): Promise<boolean> {
    for (const { waiter, open } of this.#polls.values()) if (waiter.mayHold && open) this.#cleared.add(waiter)
    for await (const { id, undo } of this.#evaluation.grants(renounced.size + this.#cleared.size > 0)) {
      const [request = '', sequence] = id.split('/')
      const { waiter, open } = this.#polls.get(request) ?? {}
      if (renounced.has(id) || renounced.has(request) || Number(sequence) < (open?.poll.sequence ?? 0)) {
        if (this.#draft.fill >= UNDO_FILL) {
          this.#cleared.clear()
          return false
        }
        await undo()
      } else if (waiter !== undefined) {
        // Another copy of the poll has this grant, and its response may have reached the caller.
        this.#cleared.delete(waiter)
        waiter.mayHold = true
        if (waiter.open === open) waiter.endPoll(this.#context.clock.nowMs())
      }
    }
    return true
  }

  /** Returns false if the round's capacity ran out. */
  async #serve(): Promise<boolean> {
    const evaluation = this.#evaluation
    const polls = [...this.#polls.values()]
    const isExact = polls.some(({ open }) => open !== undefined && !open.poll.wait)
    let demand = polls.reduce((sum, { open }) => sum + limitOf(open), 0)
    const first = polls.find(({ open }) => open !== undefined)?.waiter
    await evaluation.prepare?.(first && this.#context.clock.nowMs() - first.sinceMs)
    // Kept for earlier waiters that are between two polls. A last poll ignores them, since they may be dead.
    let reserved = 0
    let isExhausted = false
    for (const { waiter, open } of polls) {
      const isLast = open !== undefined && !open.poll.wait
      if (this.#draft.fill >= 1) return false
      if ((isLast || !isExhausted) && (await evaluation.has(isLast ? 1 : reserved + 1, demand, isExact))) {
        if (open === undefined || !this.#isPresent(waiter, open)) reserved++
        else if (await this.#grant(waiter, open)) demand -= limitOf(open)
        else return false
        continue
      }
      if (evaluation.isIncomplete) return false
      isExhausted = true
      if (isLast) this.#complete(waiter, open, evaluation.unavailable())
      else if (open !== undefined) open.isParked = true
    }
    return true
  }

  /** Lets a waiter near the front poll again now, so that its handoff does not have to wait for that. */
  #prepareSuccessor(): void {
    const nowMs = this.#context.clock.nowMs()
    const { waiter, open } = [...this.#polls.values()][SUCCESSOR_POSITION] ?? {}
    if (open?.isParked !== true || !open.poll.wait || open.poll.ttl > TRUSTED_TTL_SECONDS) return
    if (waiter?.open === open && nowMs - open.arrivedMs > 0.9 * TRUSTED_WAIT_MS) waiter.endPoll(nowMs)
  }

  #isPresent(waiter: Waiter, open: OpenPoll): boolean {
    const nowMs = this.#context.clock.nowMs()
    const isTrusted = nowMs - open.arrivedMs <= TRUSTED_WAIT_MS && open.poll.ttl <= TRUSTED_TTL_SECONDS
    if (waiter.open === open && open.isParked && !isTrusted) waiter.endPoll(nowMs)
    return waiter.open === open
  }

  async #grant(waiter: Waiter, open: OpenPoll): Promise<boolean> {
    // The caller may abandon its request while the grant reads.
    waiter.mayHold = true
    return this.#complete(waiter, open, await this.#evaluation.grant(open.poll))
  }

  #complete(waiter: Waiter, open: OpenPoll, complete: Completion | undefined): boolean {
    if (complete === undefined) return false
    waiter.mayHold = true
    this.#cleared.delete(waiter)
    this.served.push({ waiter, open, complete, waited: Math.floor(this.#context.clock.nowMs() - open.arrivedMs) })
    return true
  }
}

/** The other operations continue at the disk reserve, so that workers can drain a backlog. */
export function addsData({ name }: Operation): boolean {
  return hasValue(name) || name === 'locks/acquire'
}

function limitOf(open: OpenPoll | undefined): number {
  return open?.poll.name === 'queues/take' ? (open.poll.limit ?? 1) : 1
}

function replay(command: Command, conflict: ReceiptConflict | undefined): void {
  if (conflict === undefined) return
  if (conflict.kind === 'late') command.complete(conflict)
  else if (conflict.fingerprint !== command.request.once?.fingerprint) command.complete(KEY_REUSED)
  else command.complete(present(decodeOutcome(conflict.outcome), 'a stored outcome in a supported format').outcome)
}

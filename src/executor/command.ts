/** A command that waits in an instance's queue, or belongs to the group that is being evaluated. */

import { contentHash, LIMITS, utf8Encode } from '../base/index.ts'
import {
  type CommandOutcome,
  type ErrorValue,
  type ExecuteRequest,
  type MachineCommand,
  type Reply,
  timeout,
} from '../protocol/index.ts'
import { type MachineHost, toPlainError, type Verdict } from './machine-host.ts'

/** The approximate memory of a queued command, without its text. */
const OVERHEAD_BYTES = 1024
/** A command commits even shortly after its deadline, so that the retry of a slow one finds its receipt. */
const LATE_COMMIT_MS = 1_000

/** The part of a store's call that the executor needs. */
export interface Caller {
  readonly deadlineMs: number
  respond(reply: Reply): void
}

export class Command {
  readonly request: ExecuteRequest
  /** Undefined for a lock or queue operation. */
  readonly host: MachineHost | undefined
  readonly deadlineMs: number
  /** True while its group is running, and may therefore commit. */
  isRunning = false
  /**
   * Set after an increment has failed its group's commit. The next run reads the incremented keys, so that only the
   * responsible command is rejected.
   */
  checksIncrements = false
  /** Replaces the evaluation of a command that ended its process or has unacceptable writes, so it gets a receipt. */
  verdict: Verdict | undefined
  #canonical: number | undefined
  #caller: Caller | undefined

  constructor(request: ExecuteRequest, host: MachineHost | undefined, caller: Caller) {
    this.request = request
    this.host = host
    this.deadlineMs = caller.deadlineMs
    this.#caller = caller
  }

  get hasResponse(): boolean {
    return this.#caller === undefined
  }

  get bytes(): number {
    return OVERHEAD_BYTES + this.request.key.length + this.request.command.length
  }

  get canonicalFingerprint(): number {
    this.#canonical ??= canonicalFingerprint(this.request)
    return this.#canonical
  }

  complete(outcome: CommandOutcome): void {
    this.#respond({ kind: 'execute', outcome })
  }

  /** Fails this attempt only. */
  fail(error: ErrorValue): void {
    this.#respond({ kind: 'error', error: toPlainError(error) })
  }

  #respond(reply: Reply): void {
    const caller = this.#caller
    this.#caller = undefined
    caller?.respond(reply)
  }
}

/**
 * Whether a command may share a commit with another. A commit has one timeout, which would otherwise apply one command
 * long after its deadline, or fail another long before. Distant deadlines count as equal, which bounds the commits.
 */
export function hasSimilarDeadline(nowMs: number, command: Command, other: Command = command): boolean {
  if (Math.min(command.deadlineMs, other.deadlineMs) > nowMs + LIMITS.requestTimeoutMsDefault) return true
  return Math.abs(command.deadlineMs - other.deadlineMs) <= LATE_COMMIT_MS
}

/** A commit is tried until the last of its commands' deadlines, but not long after the first. */
export function commitTimeoutMs(commands: readonly Command[], nowMs: number): number {
  const deadlines = commands.map(({ deadlineMs }) => deadlineMs)
  const untilMs = Math.min(Math.max(...deadlines), Math.min(...deadlines) + 2 * LATE_COMMIT_MS)
  return Math.min(LIMITS.requestTimeoutMsMax, Math.max(LATE_COMMIT_MS, untilMs - nowMs))
}

/**
 * Fails the evaluated commands that must no longer commit, as after a pause: their callers may have written newer values
 * through another leader. Returns whether there are any. The others must then be evaluated again.
 */
export function failLate(evaluated: readonly { readonly command: Command }[], nowMs: number): boolean {
  const late = evaluated.filter(({ command }) => nowMs > command.deadlineMs + LATE_COMMIT_MS)
  for (const { command } of late) command.fail(timeout('the command was evaluated after its deadline', 'none'))
  return late.length > 0
}

/**
 * The canonical fingerprint of a command, which ignores the order of object keys. Receipts hold it in addition to the
 * router's fingerprint of the exact text, which is the only one in the oldest stored receipts.
 */
function canonicalFingerprint({ machine, command, namespaceBytes, prefixes }: MachineCommand): number {
  return contentHash(
    utf8Encode(JSON.stringify([machine, namespaceBytes, prefixes.toSorted()]) + canonicalText(command)),
  )
}

function canonicalText(json: string): string {
  try {
    return serialise(JSON.parse(json))
  } catch {
    // A command that is malformed, or nested too deeply, matches only its exact text.
    return json
  }
}

function serialise(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (Array.isArray(value)) return `[${value.map(serialise).join()}]`
  const fields = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${serialise(field)}`).join()}}`
}

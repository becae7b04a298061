/** CLI errors, each with a code, a message, suggested commands and an exit code. */
import { printable } from './printable.ts'

export const EXIT = {
  ok: 0,
  failed: 1,
  usage: 2,
  notFound: 3,
  precondition: 4,
  unavailable: 5,
  unknownOutcome: 6,
  interrupted: 130,
} as const

export type ExitCode = (typeof EXIT)[keyof typeof EXIT]

export class CliError extends Error {
  override readonly name = 'CliError'
  readonly exitCode: ExitCode
  readonly code: string
  /** Commands to suggest. */
  readonly next: readonly string[]
  /** The server's advice, if any. */
  readonly hint: string | undefined
  /** The `reason` of the gateway's problem document, if any. */
  readonly reason: string | undefined

  constructor(
    exitCode: ExitCode,
    code: string,
    message: string,
    next: readonly string[] = [],
    hint?: string,
    reason?: string,
  ) {
    super(message)
    this.exitCode = exitCode
    this.code = code
    this.next = next
    this.hint = hint
    this.reason = reason
  }
}

/** An invalid argument. `candidates` are the valid values from which a correction of `word` is suggested. */
export class UsageError extends CliError {
  readonly word: string
  readonly candidates: readonly string[]

  constructor(message: string, word = '', candidates: readonly string[] = []) {
    super(EXIT.usage, 'INVALID_ARGUMENT', message)
    this.word = word
    this.candidates = candidates
  }
}

/** The fields of an `application/problem+json` response that the CLI uses. */
export interface Problem {
  readonly code: string
  readonly detail: string
  readonly outcome: 'none' | 'applied' | 'unknown'
  readonly hint?: string
  readonly reason?: string | undefined
  readonly applicationCode?: string | undefined
  readonly details?: unknown
}

/** Returns the message suffix for a request to `path` whose outcome is unknown. */
export function unknownOutcome(path: string): string {
  return `; it is not known whether ${isAdminPath(path) ? 'that was done' : 'the write happened'}`
}

/** Returns a command that shows whether such a request took effect. */
export function outcomeCommand(path: string): string {
  if (path.startsWith('/kv?')) return 'flotilla count PREFIX'
  if (path.startsWith('/admin/tokens')) return 'flotilla token ls'
  if (path.startsWith('/admin/config')) return 'flotilla config history'
  return isAdminPath(path) ? 'flotilla operator ls' : 'flotilla get KEY -o json'
}

function isAdminPath(path: string): boolean {
  return path.startsWith('/admin/')
}

export function errorOfProblem(problem: Problem, status: number, path: string): CliError {
  const { applicationCode, details } = problem
  const thrown = JSON.stringify({ applicationCode, details })
  const detail = thrown === '{}' ? problem.detail : `${problem.detail} ${thrown}`
  const sentence = `${printable(detail)}${problem.outcome === 'unknown' ? unknownOutcome(path) : ''}`
  return new CliError(
    exitCodeOf(problem, status),
    problem.code,
    sentence,
    nextOf(problem, path),
    problem.hint,
    problem.reason,
  )
}

function exitCodeOf({ code, outcome }: Problem, status: number): ExitCode {
  if (outcome === 'unknown') return EXIT.unknownOutcome
  switch (code) {
    case 'KEY_NOT_FOUND':
    case 'SHARD_NOT_FOUND':
    case 'STORE_NOT_FOUND':
    case 'OPERATOR_NOT_FOUND':
    case 'SCHEDULER_NOT_FOUND':
    case 'MACHINE_NOT_FOUND':
    case 'TOKEN_NOT_FOUND':
      return EXIT.notFound
    case 'PRECONDITION_FAILED':
    case 'COMMAND_REJECTED':
      return EXIT.precondition
    case 'INVALID_ARGUMENT':
      return EXIT.usage
    default:
      return status === 429 || status === 503 || status === 504 ? EXIT.unavailable : EXIT.failed
  }
}

/** For INVALID_ARGUMENT, the error printer suggests the command's help instead. */
function nextOf({ code, outcome }: Problem, path: string): string[] {
  if (outcome === 'unknown') return [outcomeCommand(path)]
  switch (code) {
    case 'KEY_NOT_FOUND':
      return ['flotilla scan']
    case 'SHARD_NOT_FOUND':
      return ['flotilla shard ls']
    case 'OPERATOR_NOT_FOUND':
      return ['flotilla operator ls']
    case 'TOKEN_NOT_FOUND':
      return ['flotilla token ls']
    case 'SCHEDULER_NOT_FOUND':
      return ['flotilla scheduler ls']
    case 'OPERATOR_CONFLICT':
      return [path.startsWith('/admin/config') ? 'flotilla config history' : 'flotilla operator ls']
    case 'STORE_NOT_FOUND':
      return ['flotilla store ls']
    case 'ROUTE_NOT_FOUND':
      return ["flotilla store ls    compare the stores' releases with flotilla version"]
    case 'PRECONDITION_FAILED':
      return [path.startsWith('/admin/tokens') ? 'flotilla token ls' : 'flotilla get KEY -o json']
    case 'UNAUTHENTICATED':
    case 'PERMISSION_DENIED':
      return ['FLOTILLA_TOKEN=... flotilla status']
    case 'INVALID_ARGUMENT':
    case 'COMMAND_REJECTED':
      return []
    default:
      return ['flotilla status']
  }
}

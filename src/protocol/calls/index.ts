/**
 * The wire format of `POST /calls`, which multiplexes independent data requests. It is bundled into `flotilla/client`.
 *
 *   request    MessagePack: { calls: [call, ...], holdMs? }
 *   call       [method, path, timeout in ms, headers or nil, body or nil, flags]
 *   response   results, in order of completion
 *   result     2 position of the call, 2 status, 8 revision (a double, NaN if none), 4 length of the headers,
 *              4 length of the body, headers (a JSON object, or nothing), body. Numbers are big-endian
 *   body       of a call with `FLAG_BYTES`, either JSON or: 1 zero, 4 length of the JSON, the JSON, the attachment.
 *              In that JSON, each `key` and `value` is `[start, end]`, a range of the attachment
 *
 * Results are not MessagePack, whose decoder would add a tenth to the size of the client.
 */
export { encodeResults, joinChunks, ResultReader, type WireResult } from './results.ts'

export const CALLS_PATH = '/calls'
export const CALLS_TYPE = 'application/vnd.msgpack'
export const RESULTS_TYPE = 'application/vnd.flotilla.results'

const RELEASE_HEADER = 'flotilla-release'
const RELEASE_TAG = 'x-flotilla-'

/** The default of `holdMs`, which starts only with the first result. A buffering proxy withholds that until the end. */
export const LINGER_MS = 500

/** The call is safe to repeat, so the gateway may interrupt it after `holdMs` without any result. */
export const FLAG_REPEATABLE = 1
/** The call renews a lease, and may use reserved capacity. */
export const FLAG_RENEWAL = 2
/** The headers of the result should include the fields of a `LeaderHint`. */
export const FLAG_HINT = 4
/** The keys and values of a page, batch or transaction may be returned as bytes. */
export const FLAG_BYTES = 8
/** The bytes before the JSON of a body with an attachment. */
export const ATTACHED_HEAD_BYTES = 5

/** The place of a key or value in an attachment. */
export type AttachedRange = readonly [start: number, end: number]

/** The JSON of the response to `GET /kv` with `targets`, which has an attachment on every route. */
export interface WireLookup {
  /** Four numbers per entry: the lengths of its key and its name, and the range of its target, or twice -1. */
  readonly entries: readonly number[]
  /** The key and the name of each entry, in turn. */
  readonly text: AttachedRange
  readonly guard: { readonly value: AttachedRange; readonly revision: number } | undefined
  /** The bound at which the next page begins. */
  readonly next: AttachedRange | undefined
}

/** According to the gateway of `store`, `leader` leads the keys in `[start, end)`. Keys have one character per byte. */
export type LeaderHint = Readonly<{ store: string; leader: string; start: string; end: string | undefined }>

/** The result holds a piece of the body, and more results follow for this call. */
export const STATUS_PARTIAL = 100
/** The gateway has stopped waiting for the call. The outcome of a write is unknown. */
export const STATUS_INTERRUPTED = 102

export type WireCall = readonly [
  method: string,
  path: string,
  timeoutMs: number,
  headers: Readonly<Record<string, string>> | null,
  body: Uint8Array | null,
  flags: number,
]

/** Starts an idempotency key that is not used again after a rejection, so that the cluster may make the rejection final. */
export const SINGLE_USE_PREFIX = '!once/'

export function isSingleUseKey(idempotencyKey: string | undefined): idempotencyKey is `!once/${string}` {
  return idempotencyKey?.startsWith(SINGLE_USE_PREFIX) === true
}

/**
 * Starts the idempotency key of a transaction that only combines independent ones, so that a split may divide it. The keys
 * of one member agree up to this many slashes.
 */
export function groupPrefix(slashes: number): string {
  return `!group/${slashes}/`
}

/** Returns the number that `groupPrefix` was given, or 0 for any other key. */
export function groupSlashesOf(idempotencyKey = ''): number {
  return Number(/^!group\/(\d{1,4})\//.exec(idempotencyKey)?.[1] ?? 0)
}

/** The value of the response header `Flotilla-Request`: the method and the first path segment, which holds no key. */
export function requestLabel(method: string, path: string): string {
  return `${method} ${/^\/[\w.-]{0,32}/.exec(path)?.[0] ?? '/'}`
}

/**
 * The header by which a client names its release. In a browser, a header of our own would fail the preflight of an
 * application's CORS configuration, so the release is a private-use tag of `Content-Language`, which needs none.
 */
export function releaseHeader(release: string, isBrowser: boolean): Record<string, string> {
  return isBrowser ? { 'content-language': RELEASE_TAG + release.replaceAll('.', '-') } : { [RELEASE_HEADER]: release }
}

/** The inverse of `releaseHeader`. Undefined for a caller that names no release. */
export function releaseIn(headers: Readonly<Record<string, unknown>>): string | undefined {
  const { [RELEASE_HEADER]: release, 'content-language': tag } = headers
  if (typeof release === 'string') return release
  const isTagged = typeof tag === 'string' && tag.startsWith(RELEASE_TAG)
  return isTagged ? tag.slice(RELEASE_TAG.length).replaceAll('-', '.') : undefined
}

/**
 * The request for a turn that `transact` adds to `POST /txn`: its id, its age and the duration of its last run. It is a
 * parameter of `Content-Type`, which needs no further permission in a browser's preflight request.
 */
export interface TurnRequest {
  /** Random, below 2^32, and the same for all runs. */
  readonly id: number
  /** When the first run ended, on the caller's wall clock. It is the same for all runs, so that their order is too. */
  readonly startedMs: number
  /** The time since then. */
  readonly ageMs: number
  /** The duration of the last run, or 0 if the caller wants no turn after a conflict. */
  readonly runMs: number
  /** Makes the request only give up the turns on its keys. */
  readonly isOver?: boolean
}

export function turnParameter({ id, startedMs, ageMs, runMs, isOver }: TurnRequest): string {
  return `turn=${id}.${Math.round(startedMs)}.${Math.round(ageMs)}.${Math.ceil(runMs)}${isOver === true ? '.over' : ''}`
}

/** A turn is advisory, so a malformed one is ignored. */
export function turnOf(contentType: string | undefined): TurnRequest | undefined {
  const match = /; *turn=(\d{1,10})\.(\d{1,14})\.(\d{1,6})\.(\d{1,6})(\.over)?$/.exec(contentType ?? '')
  if (match === null) return undefined
  const [, id = 0, startedMs = 0, ageMs = 0, runMs = 0] = match.map(Number)
  return { id: id % 2 ** 32, startedMs, ageMs, runMs, isOver: match[5] !== undefined }
}

/**
 * The table of the requests that stores serve. The types `Request` and `Reply`, the codecs, the dispatch in a store and
 * the reply types of calls all derive from it, so a kind that is not listed here cannot be sent. Only reads and writes
 * (`data.ts`) have codecs of their own.
 *
 * To add a request, declare it with an unused code in the file of its subject, and give its target a handler. A new
 * file also needs a line in `REQUESTS`. A store works with those of the previous release, so a release may only:
 *
 * - add a kind or a variant, which that release rejects; send it only if all support it or a rejection is harmless;
 * - append fields to an array, which it skips;
 * - add an extension, whose tag says whether it may be skipped.
 *
 * The messages of features are declared here too, and not beside their handlers. A decoder needs the whole table, which
 * would otherwise depend on the features or be filled in at run time.
 */
import { AssertionFailure, assert } from '../../base/index.ts'
import { handWritten, record } from '../encoding/fields.ts'
import { errorToPlain, readError } from '../errors/error-codec.ts'
import { CONSISTENCY_REQUESTS } from './consistency.ts'
import { DATA_CODES, type DataReply, type DataRequest } from './data.ts'
import { type Binary, type MessageOf, type Packed, reply, type Target } from './declare.ts'
import { EXECUTE } from './execute.ts'
import { HEARTBEAT } from './heartbeat.ts'
import { LOCK_REQUESTS } from './locks.ts'
import { OPERATE } from './operate.ts'
import { PEER_REQUESTS } from './peers.ts'
import { SHARD_CHANGES, SHARD_REQUESTS } from './shard-changes.ts'
import { STATUS_REQUESTS } from './status.ts'
import { COMPACT_STORE } from './store-compaction.ts'
import { RECOVER } from './unsafe-recovery.ts'
import { USAGE } from './usage.ts'
import { VIEW_REQUESTS } from './views.ts'
import { WATCH_REQUESTS } from './watches.ts'

const REQUESTS = [
  ...CONSISTENCY_REQUESTS,
  ...LOCK_REQUESTS,
  ...PEER_REQUESTS,
  ...SHARD_CHANGES,
  ...SHARD_REQUESTS,
  ...STATUS_REQUESTS,
  ...VIEW_REQUESTS,
  ...WATCH_REQUESTS,
  COMPACT_STORE,
  EXECUTE,
  HEARTBEAT,
  OPERATE,
  RECOVER,
  USAGE,
] as const

const ERROR = reply('error', { code: 3, fields: record({ error: handWritten(errorToPlain, readError) }) })

type Declared = (typeof REQUESTS)[number]

interface OnBehalfOfToken {
  /** Set for a stored token: the latest revocation in the sender's list. A store that knows a later one rejects it. */
  revocation?: number | undefined
}

export type Request = (DataRequest | MessageOf<Declared>) & OnBehalfOfToken
export type Reply = DataReply | MessageOf<Declared['replies'][number] | typeof ERROR>

export type RequestKind = Request['kind']
export type RequestOf<Kind extends RequestKind> = Request & { readonly kind: Kind }
/** The kinds of request with this target. Reads and writes have none. */
export type KindFor<To extends Target> = Extract<Declared, { readonly target: To }>['kind']
/** The replies to a request of this kind that has succeeded. */
export type ReplyTo<Kind extends RequestKind> = Reply & { readonly kind: ReplyKinds[Kind] }
type ReplyKinds = { [Kind in DataRequest['kind']]: Kind } & {
  [D in Declared as D['kind']]: D['replies'][number]['kind']
}

/** A declaration as the codecs see it. The compiler cannot relate a message to the declaration found by its kind. */
type AnyRequest = Packed<string, object> & { readonly target: Target; readonly replies: readonly AnyReply[] }
type AnyReply = Packed<string, object> | Binary<string, Reply>

/** Finds the declarations of requests, or those of replies. */
class Table<Declaration extends { readonly kind: string; readonly code: number }> {
  readonly #byKind = new Map<string, Declaration>()
  readonly #byCode = new Map<number, Declaration>()

  constructor(declarations: Iterable<Declaration>) {
    for (const declaration of declarations) {
      const { kind, code } = declaration
      // The highest bit of a request's code announces extensions.
      assert(code > DATA_CODES.scan && code < 0x80 && !this.#byCode.has(code), `"${kind}" must have an unused code`)
      assert(!this.#byKind.has(kind), `"${kind}" must be declared once`)
      this.#byKind.set(kind, declaration)
      this.#byCode.set(code, declaration)
    }
  }

  of(kind: string): Declaration {
    const declaration = this.#byKind.get(kind)
    if (declaration === undefined) assert(false, `"${kind}" must be declared`)
    return declaration
  }

  withCode(code: number): Declaration | undefined {
    return this.#byCode.get(code)
  }
}

const ALL = REQUESTS as readonly unknown[] as readonly AnyRequest[]
export const REQUEST_TABLE = new Table(ALL)
export const REPLY_TABLE = new Table(new Set([ERROR as unknown as AnyReply, ...ALL.flatMap(({ replies }) => replies)]))

export function kindsFor<To extends Target>(target: To): KindFor<To>[] {
  return ALL.filter((each) => each.target === target).map(({ kind }) => kind as KindFor<To>)
}

/** Whether the reply is among those declared for a successful request of this kind. */
export function isReplyTo<Kind extends RequestKind>(kind: Kind, reply: Reply): reply is ReplyTo<Kind> {
  if (kind === 'write' || kind === 'get' || kind === 'scan') return reply.kind === kind
  return REQUEST_TABLE.of(kind).replies.some((declared) => declared.kind === reply.kind)
}

/** The failure of a call whose reply is neither an error nor declared for its request. Only a bug causes it. */
export function unexpectedReply(kind: RequestKind, reply: Reply): AssertionFailure {
  return new AssertionFailure(`unexpected reply ${reply.kind} to ${kind}`)
}

/** What the commands that show the past share: filters as flags, their way into a query, and following a stream that goes on. */
import type { MissingStoreDocument } from '../../../src/gateway/documents/index.ts'
import {
  CliError,
  EXIT,
  percentEncode,
  printable,
  type Session,
  type StreamedEvent,
  streamEvents,
  write,
} from '../../cli/index.ts'

export interface HistoryFlags {
  readonly type?: string
  readonly group?: string
  readonly peer?: string
  readonly since?: string
  readonly limit?: string
}

/** `name=value` for those that are given, escaped. */
export function queryOf(parameters: Readonly<Record<string, string | undefined>>): string {
  const words = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${percentEncode(Buffer.from(value, 'utf8'))}`],
  )
  return words.length === 0 ? '' : `?${words.join('&')}`
}

/** Says of which stores a picture of the cluster has nothing. Gateways of older releases show their own store only, and name none. */
export async function tellMissing(session: Session, missing: readonly MissingStoreDocument[] = []): Promise<void> {
  for (const { store, reason } of missing)
    await write(
      session.context.stderr,
      `warning: nothing of store ${printable(store)} is shown: ${printable(reason)}\n`,
    )
}

const RETRY_MS = 1_000

/** What is to be written for a message; undefined: nothing. */
type Print<Item> = (item: Item, event: StreamedEvent) => string | undefined

/**
 * Prints each message of a stream of server-sent events until `isEnough` or the process is ended; when the stream breaks off, it goes on after the last message, at
 * whichever gateway answers.
 */
export async function follow<Item>(
  session: Session,
  path: string,
  print: Print<Item>,
  isEnough: () => boolean = () => false,
): Promise<void> {
  const last = { id: undefined as string | undefined }
  for (let isFirst = true; !isEnough(); isFirst = false) {
    try {
      await pass(session, path, print, last, isEnough)
    } catch (error) {
      // All gateways may be away for a moment; at the beginning it is more likely a wrong address.
      const isBeginning = isFirst && last.id === undefined
      if (isBeginning || !(error instanceof CliError) || error.exitCode !== EXIT.unavailable) throw error
    }
    if (isEnough()) return
    await new Promise<void>((resolve) => {
      session.context.clock.after(RETRY_MS, resolve)
    })
  }
}

/** One connection's worth of messages; `last` names the last one at any time. */
async function pass<Item>(
  session: Session,
  path: string,
  print: Print<Item>,
  last: { id: string | undefined },
  isEnough: () => boolean,
): Promise<void> {
  for await (const event of streamEvents(session.client, path, last.id)) {
    if (event.type === 'missing') await tellMissing(session, [JSON.parse(event.data) as MissingStoreDocument])
    if (event.id === undefined) continue
    const text = print(JSON.parse(event.data) as Item, event)
    if (text !== undefined) await write(session.context.stdout, `${text}\n`)
    last.id = event.id
    if (isEnough()) return
  }
}

/** Shared code for diagnostic queries: filter flags, query strings and resumable event streams. */

import { sleep } from '../../../src/base/index.ts'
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
  writeOrEnd,
} from '../../cli/index.ts'
import { asTransient } from '../../cli/retry.ts'

export interface HistoryFlags {
  readonly type?: string
  readonly group?: string
  readonly peer?: string
  readonly since?: string
  readonly limit?: string
}

/** Builds a percent-encoded query string from the defined parameters. */
export function queryOf(parameters: Readonly<Record<string, string | undefined>>): string {
  const words = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${percentEncode(Buffer.from(value, 'utf8'))}`],
  )
  return words.length === 0 ? '' : `?${words.join('&')}`
}

/** Warns about stores missing from a cluster-wide result. */
export async function warnAboutMissingStores(
  session: Session,
  missing: readonly MissingStoreDocument[] = [],
): Promise<void> {
  for (const { store, reason } of missing)
    await write(session.context.stderr, `warning: no data from store ${printable(store)}: ${printable(reason)}\n`)
}

/** Prints the gateway's warning, if it sent one. */
export async function warn(session: Session, warning: unknown): Promise<void> {
  if (typeof warning === 'string') await write(session.context.stderr, `warning: ${printable(warning)}\n`)
}

const RETRY_MS = 1_000

/** Formats an event, or returns undefined to skip it. */
type Print<Item> = (item: Item, event: StreamedEvent) => string | undefined

/**
 * Prints server-sent events until `isEnough` returns true. If the connection drops, resumes after the last event on any
 * available gateway.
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
      await streamOnce(session, path, print, last, isEnough)
    } catch (error) {
      // Retry through an outage, except on the first connection, where a wrong address is more likely.
      const isFirstConnection = isFirst && last.id === undefined
      if (!(error instanceof CliError) || asTransient(error).exitCode !== EXIT.unavailable) throw error
      if (isFirstConnection && error.reason !== 'rate-limit') throw error
    }
    if (isEnough()) return
    await sleep(session.context.clock, RETRY_MS)
  }
}

/** Prints the events of one connection, keeping `last.id` current for resumption. */
async function streamOnce<Item>(
  session: Session,
  path: string,
  print: Print<Item>,
  last: { id: string | undefined },
  isEnough: () => boolean,
): Promise<void> {
  const { stdout } = session.context
  for await (const event of streamEvents(session.client, path, last.id)) {
    if (event.type === 'missing')
      await warnAboutMissingStores(session, [JSON.parse(event.data) as MissingStoreDocument])
    if (event.type === 'warning') await warn(session, JSON.parse(event.data).warning)
    if (event.id === undefined) continue
    const text = print(JSON.parse(event.data) as Item, event)
    if (text !== undefined) await writeOrEnd(stdout, `${text}\n`)
    last.id = event.id
    if (isEnough()) return
  }
}

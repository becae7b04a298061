/** Reads the first page of `GET /events`, or all pages as one list. */
import { LIMITS } from '../../../src/base/index.ts'
import type { EventDocument, MissingStoreDocument } from '../../../src/gateway/documents/index.ts'
import { parseResponse, type Session } from '../../cli/index.ts'
import type { Older } from '../../cli/older.ts'
import { queryOf } from './history-query.ts'

/** Release 0.1.0 omits `data` if it is empty. */
export type Event = Older<EventDocument, 'data'>

type Filter = Readonly<Record<string, string | undefined>>

interface EventsResponse {
  readonly events: readonly Event[]
  readonly missing?: readonly MissingStoreDocument[]
  readonly truncated?: boolean
  readonly next?: string
}

const NO_PAGING = 'the list is incomplete; --all requires a gateway of release 0.6.0 or later, which -e selects'

export async function listEvents(session: Session, filter: Filter, isAll: boolean) {
  const events: Event[] = []
  const missing = new Map<string, MissingStoreDocument>()
  for (let cursor: string | undefined; ; ) {
    const { text, warning } = await readPage(session, { ...filter, cursor }, isAll)
    const page = parseResponse<EventsResponse>(text)
    if (!isAll) return { document: page, text, warning }
    events.push(...page.events)
    for (const each of page.missing ?? []) missing.set(each.store, each)
    cursor = page.next
    if (cursor !== undefined) continue
    const document = { ...page, events, missing: [...missing.values()] }
    const isCutOff = page.truncated ?? events.length === LIMITS.scanPageItemsMax
    return { document, text: `${JSON.stringify(document)}\n`, warning: isCutOff ? NO_PAGING : warning }
  }
}

export async function listEventsAsCsv(session: Session, filter: Filter, isAll: boolean) {
  let csv = ''
  const missing = new Set<string>()
  for (let cursor: string | undefined; ; ) {
    const { text, warning, headers } = await readPage(session, { ...filter, format: 'csv', cursor }, isAll)
    csv += cursor === undefined ? text : text.slice(text.indexOf('\n') + 1)
    for (const store of headers['flotilla-missing-stores']?.toString().split(', ') ?? []) missing.add(store)
    cursor = headers['flotilla-next']?.toString()
    if (!isAll || cursor === undefined) return { csv, warning, missing: [...missing] }
  }
}

async function readPage(session: Session, filter: Filter, isAll: boolean) {
  const query = queryOf(isAll ? { ...filter, limit: String(LIMITS.scanPageItemsMax) } : filter)
  const { body, headers } = await session.client.send({ method: 'GET', path: `/events${query}` })
  return { text: body.toString('utf8'), warning: headers['flotilla-warning'], headers }
}

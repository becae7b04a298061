/** The position of an event list: the last event consumed of each store, and the last audit record. */
import { z } from 'zod'
import { decodeCursor, encodeCursor } from '../../encoding/cursor.ts'
import { invalidArgument } from '../../failures.ts'

const QUERY = 'events'

const schema = z.object({
  stores: z.array(z.tuple([z.string(), z.string()])),
  record: z.object({ ts: z.string(), id: z.string() }).optional(),
})

export type EventCursor = z.infer<typeof schema>

export function encodeEventCursor(cursor: EventCursor): string {
  return encodeCursor(QUERY, JSON.stringify(cursor))
}

export function decodeEventCursor(text: string): EventCursor {
  const position = decodeCursor(QUERY, text)
  try {
    return schema.parse(JSON.parse(position))
  } catch {
    throw invalidArgument('the cursor is malformed')
  }
}

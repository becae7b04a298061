/** Routes to list, set and release the ranges whose shard boundaries are not merged automatically. */
import { createHash } from 'node:crypto'
import { z } from 'zod'
import type { Key } from '../../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS, sleep, utf8Encode } from '../../../base/index.ts'
import { FlotillaError, type KeptRange, keptRangeChange, keptRangesIn } from '../../../protocol/index.ts'
import type { KeptRangeDocument } from '../../documents/index.ts'
import { percentDecode, percentEncode } from '../../encoding/percent.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { dryRunParameter, json, operating } from '../../openapi/admin-definitions.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { validatedBody } from '../../openapi/validated-body.ts'
import { kept as settingsOf } from './config.ts'
import { requestFromDriver } from './driver-request.ts'

/** The ranges are part of every saved state of the placement group, and are checked for each merge. */
const RANGES_MAX = 100
const KEY_BYTES_MAX = 32 * 1024
const SECONDS_MAX = 365 * 86_400
const RETRY_MS_MAX = 100

const bounds = {
  first: z.string().describe('The lowest boundary, percent-encoded.'),
  last: z.string().describe('The highest boundary, percent-encoded.'),
}
const request = z.strictObject({
  ...bounds,
  seconds: z.int().min(0).max(SECONDS_MAX).describe('Replaces the time of a range with equal bounds. 0 releases it.'),
})
const keptRange = z.object({ id: z.string(), ...bounds, keptUntil: z.string() }) satisfies z.ZodType<KeptRangeDocument>

export function keptRangeRoutes(): RouteDefinition[] {
  return [
    operating({
      path: '/admin/kept-ranges',
      handler: listKeptRanges,
      operationId: 'listKeptRanges',
      summary: 'List the ranges whose shard boundaries are not merged automatically',
      responses: [json(z.object({ ranges: z.array(keptRange) }), 'The ranges in key order')],
    }),
    operating({
      method: 'POST',
      path: '/admin/kept-ranges',
      handler: keepRange,
      operationId: 'keepRange',
      summary: 'Keep the shard boundaries of a range for a time, or release them',
      parameters: [dryRunParameter],
      body: { description: 'The range and duration', content: [{ type: 'application/json', schema: request }] },
      responses: [json(keptRange, 'The range')],
    }),
  ]
}

async function listKeptRanges(exchange: Exchange): Promise<void> {
  exchange.grant?.requireRange('', undefined)
  const { settings } = settingsOf(await requestFromDriver(exchange, { what: 'show-settings' }))
  const wallMs = exchange.services.clock.wallMs()
  const ranges = keptRangesIn(settings).filter(({ untilMs }) => untilMs > wallMs)
  exchange.sendJson(200, { ranges: ranges.sort((a, b) => (a.first < b.first ? -1 : 1)).map(documentOf) })
}

async function keepRange(exchange: Exchange): Promise<void> {
  exchange.grant?.requireRange('', undefined)
  const body = await validatedBody(exchange, request)
  const first = boundaryOf('first', body.first)
  const last = boundaryOf('last', body.last)
  if (last < first) throw invalidArgument('last must not sort before first')
  const { clock, random } = exchange.services
  const wallMs = Math.floor(clock.wallMs())
  // The id follows from the bounds, so that a repeated request adds no second range.
  const id = createHash('sha256')
    .update(JSON.stringify([first, last]))
    .digest('hex')
    .slice(0, 12)
  const range = { id, first, last, untilMs: wallMs + 1000 * body.seconds }
  while (!(await tryToStore(exchange, range, wallMs))) await sleep(clock, random.below(RETRY_MS_MAX))
  exchange.sendJson(200, documentOf(range))
}

/** Also removes expired ranges. Returns false after a concurrent change of the settings. */
async function tryToStore(exchange: Exchange, range: KeptRange, wallMs: number): Promise<boolean> {
  const before = settingsOf(await requestFromDriver(exchange, { what: 'show-settings' }))
  const others = keptRangesIn(before.settings).filter(({ id }) => id !== range.id)
  const live = [...others, range].filter(({ untilMs }) => untilMs > wallMs)
  const bytes = live.reduce((sum, { first, last }) => sum + first.length + last.length, 0)
  if (live.length > RANGES_MAX || bytes > KEY_BYTES_MAX) {
    const message = `the kept ranges must number at most ${RANGES_MAX}, with at most ${KEY_BYTES_MAX} bytes of keys`
    throw invalidArgument(message, 'Release one of those in: flotilla shard kept')
  }
  if (exchange.query.boolean('dry_run')) return true
  const expired = others.filter(({ untilMs }) => untilMs <= wallMs)
  const settings = [...expired, range].map((each) => keptRangeChange(each, wallMs))
  const by = exchange.grant?.name ?? exchange.remoteAddress
  exchange.mayHaveWritten = true
  try {
    await requestFromDriver(exchange, { what: 'configure', settings, expectedVersion: before.version, by })
    return true
  } catch (error) {
    const code = error instanceof FlotillaError ? error.code : undefined
    if (code === 'OPERATOR_CONFLICT' && exchange.remainingMs >= 2 * RETRY_MS_MAX) return false
    throw error
  }
}

function boundaryOf(field: string, text: string): Key {
  const key = text.isWellFormed() ? percentDecode(bytesToLatin1(utf8Encode(text))) : undefined
  if (key !== undefined && key !== '' && key.length <= LIMITS.keyBytesMax) return key
  throw invalidArgument(`${field} must be a percent-encoded key of 1 to ${LIMITS.keyBytesMax} bytes`)
}

function documentOf({ id, first, last, untilMs }: KeptRange): KeptRangeDocument {
  return { id, first: percentEncode(first), last: percentEncode(last), keptUntil: new Date(untilMs).toISOString() }
}

/** `GET /kv` with `targets`, which follows the entries of an index. `protocol/calls/index.ts` has the response's layout. */
import type { Key } from '../../../../shard-map/index.ts'
import { isEmptyRange, type KeyRange, LIMITS } from '../../../base/index.ts'
import type { AttachedRange, WireLookup } from '../../../protocol/calls/index.ts'
import type { LookupRequest, LookupResponse } from '../../../router/index.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { countOperations } from '../../middleware/admission.ts'
import type { ParameterDefinition } from '../../openapi/route-definition.ts'
import { Attachment } from './attachment.ts'

export const lookupParameters: readonly ParameterDefinition[] = [
  {
    in: 'query',
    name: 'targets',
    description:
      'For the JavaScript client: also get the key that each value names below this prefix, and respond with bytes',
  },
  { in: 'query', name: 'guard', description: 'Required with `targets`: a further key to get after the scan' },
]

export async function lookUpKeys(exchange: Exchange, range: KeyRange): Promise<void> {
  const { query, grant, services, signal, memory } = exchange
  for (const name of ['count', 'partial', 'cursor', 'keys_only'])
    if (query.has(name)) throw invalidArgument(`targets and ${name} cannot be used together`)
  const [targets, guard, snapshot] = [query.bound('targets'), query.bound('guard'), query.text('snapshot')]
  if (targets === undefined || !guard || guard.length > LIMITS.keyBytesMax)
    throw invalidArgument(`targets and guard require each other, and guard must have 1 to ${LIMITS.keyBytesMax} bytes`)
  if (snapshot !== undefined && query.has('consistency'))
    throw invalidArgument('snapshot and consistency cannot be used together')
  if (!isEmptyRange(range)) grant?.requireRange(range.start, range.end)
  exchange.routingKey = range.start
  const request: LookupRequest = {
    start: range.start,
    end: range.end,
    reverse: query.boolean('reverse'),
    itemsMax: query.count('limit', LIMITS.lookupEntriesMax) ?? LIMITS.scanPageItemsDefault,
    targets,
    guard,
    admit(keys) {
      if (grant?.isScoped) for (const key of keys) grant.requireKey(key)
      countOperations(exchange, 1 + keys.length)
    },
  }
  const options = { timeoutMs: exchange.remainingMs, trace: exchange.span?.context, witness: exchange, memory, signal }
  const response =
    snapshot === undefined
      ? await services.router.lookUp(request, { ...options, consistency: query.consistency() })
      : await (await services.router.findSnapshot(snapshot, options)).lookUp(request, options)
  await send(exchange, response)
}

function send(exchange: Exchange, { entries, guard, next }: LookupResponse): Promise<void> | undefined {
  const attachment = new Attachment()
  const sent = new Map<Key, AttachedRange>()
  const places: number[] = []
  let text = ''
  for (const { key, name, target } of entries) {
    text += key + name
    const range = target && sent.getOrInsertComputed(name, () => attachment.add(target))
    places.push(key.length, name.length, range?.[0] ?? -1, range?.[1] ?? -1)
  }
  const document: WireLookup = {
    entries: places,
    text: attachment.add(text),
    guard: guard && { value: attachment.add(guard.value), revision: guard.revision },
    next: next === undefined ? undefined : attachment.add(next),
  }
  return attachment.send(exchange, document)
}

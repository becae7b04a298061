/** Runs a collection request, and splices the text of its records into the response. */
import { LIMITS } from '../../../base/index.ts'
import {
  type Exchange,
  inChunks,
  JSON_TYPE,
  listPieces,
  rejection,
  STREAMED_FROM_BYTES,
  sendChunks,
} from '../../../gateway/index.ts'
import { FlotillaError } from '../../../protocol/index.ts'
import type { Access, CollectionClient, RequestOptions, TextCollection } from '../client.ts'
import { type Arguments, chargeOperations, readRequest } from './request.ts'
import type { Action } from './schemas.ts'

export const ACCESS: Readonly<Record<Action, Access>> = {
  get: 'read',
  create: 'write',
  put: 'write',
  del: 'write',
  find: 'read',
  list: 'list',
  count: 'read',
  'create-many': 'write',
  groups: 'read',
  total: 'read',
  partitions: 'read',
}

type Run = <Result>(work: (collection: TextCollection, options: RequestOptions) => Promise<Result>) => Promise<Result>

const HANDLERS: { [Name in Action]: (exchange: Exchange, run: Run, values: Arguments<Name>) => Promise<void> } = {
  async get(exchange, run, { id, ...own }) {
    const found = await run((collection, options) => collection.get(id, { ...own, ...options }))
    if (found === undefined) throw rejection('KEY_NOT_FOUND', 'the collection has no record with this id')
    const { text, ...metadata } = found
    exchange.sendJsonText(200, recordJson({ id, ...metadata, value: text }))
  },

  async create(exchange, run, { id, value, ...own }) {
    await run((collection, options) => collection.create(id, value, { ...own, ...options }))
    exchange.sendJson(200, { ok: true })
  },

  async put(exchange, run, { id, value, ...own }) {
    await run((collection, options) => collection.put(id, value, { ...own, ...options }))
    exchange.sendJson(200, { ok: true })
  },

  async del(exchange, run, { id, ...own }) {
    exchange.sendJson(200, { deleted: await run((collection, options) => collection.del(id, { ...own, ...options })) })
  },

  async find(exchange, run, { index, where, ...own }) {
    const found = await run((collection, options) => collection.find(index, where, { ...own, ...options }))
    if (found === undefined) throw rejection('KEY_NOT_FOUND', 'the collection has no record with these values')
    exchange.sendJsonText(200, recordJson(found))
  },

  async list(exchange, run, query) {
    const {
      items,
      cursor = null,
      invalid,
    } = await run((collection, options) => collection.list({ ...query, ...options }))
    chargeOperations(exchange, items.length)
    const tail = `],${JSON.stringify({ cursor, invalid }).slice(1)}\n`
    const pieces = listPieces('{"items":[', items, (item) => [recordJson(item)], tail)
    const chars = items.reduce((sum, { value }) => sum + value.length, 0)
    if (chars > STREAMED_FROM_BYTES) await sendChunks(exchange, JSON_TYPE, inChunks(pieces))
    else exchange.sendText(200, JSON_TYPE, [...pieces].join(''))
  },

  async count(exchange, run, query) {
    const onPartition = chargeEachPartition(exchange)
    const count = await run((collection, options) => collection.count({ ...query, ...options }, onPartition))
    chargeOperations(exchange, Math.ceil(count / LIMITS.scanPageItemsMax))
    exchange.sendJson(200, { count })
  },

  async 'create-many'(exchange, run, { records, ...own }) {
    chargeOperations(exchange, records.length)
    const pairs = records.map(({ id, value }) => [id, value as string] as const)
    try {
      exchange.sendJson(200, await run((collection, options) => collection.createMany(pairs, { ...own, ...options })))
    } catch (error) {
      // The outcome of the error is that of one record.
      if (!(error instanceof FlotillaError) || !exchange.mayHaveWritten) throw error
      throw new FlotillaError({ ...error, message: error.message, outcome: 'unknown' })
    }
  },

  async groups(exchange, run, { total, ...query }) {
    const { items, cursor = null } = await run((collection, options) =>
      collection.groups(total, { ...query, ...options }),
    )
    chargeOperations(exchange, items.length)
    exchange.sendJson(200, { items, cursor })
  },

  async total(exchange, run, { total, ...query }) {
    const onPartition = chargeEachPartition(exchange)
    exchange.sendJson(
      200,
      await run((collection, options) => collection.total(total, { ...query, ...options }, onPartition)),
    )
  },

  async partitions(exchange, run, query) {
    const { items, cursor = null } = await run((collection, options) => collection.partitions({ ...query, ...options }))
    chargeOperations(exchange, items.length)
    exchange.sendJson(200, { items, cursor })
  },
}

export async function handle<Name extends Action>(
  client: CollectionClient,
  action: Name,
  exchange: Exchange,
): Promise<void> {
  const { target, values } = await readRequest(exchange, action)
  const run: Run = (work) => client.run(exchange, ACCESS[action], (db) => work(db.collection(target), db.options))
  await HANDLERS[action](exchange, run, values)
}

/** Each partition after the first counts as an operation, also if the request fails later. */
function chargeEachPartition(exchange: Exchange): () => void {
  let isFirst = true
  return () => {
    // `chargeOperations` deducts the one that admission has counted.
    if (!isFirst) chargeOperations(exchange, 2)
    isFirst = false
  }
}

function recordJson<Item extends { readonly id: string; readonly value: string }>({ value, ...rest }: Item): string {
  return `${JSON.stringify(rest).slice(0, -1)},"value":${value}}`
}

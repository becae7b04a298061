/** The definitions of the routes under `/collections/`, and of `/transact`. */
import type { z } from 'zod'
import { JSON_TYPE, type RouteDefinition, timeout } from '../../../gateway/index.ts'
import { CollectionClient } from '../client.ts'
import { ACCESS, handle } from './handlers.ts'
import { type Action, REQUESTS, RESULTS, TRANSACT_REQUEST, TRANSACT_RESULT } from './schemas.ts'
import { transact } from './transact.ts'

type Failures = Readonly<Record<number, string>>
type Route = readonly [operationId: string, summary: string, failures: Failures]

const TOO_LARGE = 'The record, its id or an index entry is too large'
const NOT_FOUND: Failures = { 404: 'There is no such record' }
const NOT_JSON: Failures = { 412: 'The `reason` is `invalid-record`: a stored value is not JSON' }

const ROUTES: Record<Action, Route> = {
  get: ['getRecord', 'Get a record and its revision', { ...NOT_FOUND, ...NOT_JSON }],
  create: [
    'createRecord',
    'Add a record, with its index entries',
    { 412: 'The `reason` is `record-exists` or `unique-violation`', 413: TOO_LARGE },
  ],
  put: [
    'putRecord',
    'Add or replace a record, with its index entries',
    { 412: '`ifRevision` does not hold, or the `reason` is `unique-violation`', 413: TOO_LARGE },
  ],
  del: ['deleteRecord', 'Delete a record, with its index entries', { 412: '`ifRevision` does not hold' }],
  find: ['findRecord', 'Find a record by a unique index', NOT_FOUND],
  list: [
    'listRecords',
    'List a page of records, by an index or by id',
    { ...NOT_JSON, 413: 'The page is too large; lower `limit`' },
  ],
  count: ['countRecords', 'Count the records that a query selects', {}],
  'create-many': [
    'createRecords',
    'Add the records whose ids are free, each atomically',
    {
      412: 'The `reason` is `unique-violation`. The records before the first of `details.ids` are written',
      413: TOO_LARGE,
    },
  ],
  groups: ['listGroups', 'List a page of the groups of a total', {}],
  total: ['getTotal', 'Add up the matching groups of a total', { 412: 'The `reason` is `out-of-range`' }],
  partitions: ['listPartitions', 'List a page of the names of the partitions', {}],
}

const TRANSACT: Route = [
  'transact',
  'Write records, counters and jobs in one transaction',
  {
    409: 'It conflicted with other writes until its timeout; nothing was written',
    412: 'The condition, unique value, bound or receipt of the operation `index` failed; nothing was written',
    413: 'The transaction, or one of its records, is too large',
  },
]

export function collectionRoutes(): RouteDefinition[] {
  const client = new CollectionClient()
  const routes = (Object.keys(ROUTES) as Action[]).map(
    (action): RouteDefinition => ({
      ...described(ROUTES[action], REQUESTS[action], RESULTS[action]),
      path: `/collections/${action}`,
      handler: (exchange) => handle(client, action, exchange),
      role: ACCESS[action] === 'write' ? 'write' : 'read',
    }),
  )
  const transaction = described(TRANSACT, TRANSACT_REQUEST, TRANSACT_RESULT)
  return [
    ...routes,
    { ...transaction, path: '/transact', handler: (exchange) => transact(client, exchange), role: 'write' },
  ]
}

function described([operationId, summary, failures]: Route, request: z.ZodType, result: z.ZodType) {
  return {
    method: 'POST',
    access: 'token',
    tag: 'data',
    checksKeys: true,
    operationId,
    summary,
    parameters: [timeout],
    body: { description: 'The arguments', content: [{ type: JSON_TYPE, schema: request }] },
    responses: [
      { status: 200, description: 'The result', content: [{ type: JSON_TYPE, schema: result }] },
      ...Object.entries(failures).map(([status, description]) => ({ status: Number(status), description })),
    ],
  } satisfies Partial<RouteDefinition>
}

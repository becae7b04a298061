/** The definitions of the routes under `/collections/`. */
import { JSON_TYPE, type RouteDefinition, timeout } from '../../../gateway/index.ts'
import { CollectionClient } from '../client.ts'
import { ACCESS, handle } from './handlers.ts'
import { type Action, REQUESTS, RESULTS } from './schemas.ts'

type Failures = Readonly<Record<number, string>>

const TOO_LARGE = 'The record, its id or an index entry is too large'
const NOT_FOUND: Failures = { 404: 'There is no such record' }
const NOT_JSON: Failures = { 412: 'The `reason` is `invalid-record`: a stored value is not JSON' }

const ROUTES: Record<Action, readonly [operationId: string, summary: string, failures: Failures]> = {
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
}

export function collectionRoutes(): RouteDefinition[] {
  const client = new CollectionClient()
  return (Object.keys(ROUTES) as Action[]).map((action) => {
    const [operationId, summary, failures] = ROUTES[action]
    return {
      method: 'POST',
      path: `/collections/${action}`,
      handler: (exchange) => handle(client, action, exchange),
      access: 'token',
      tag: 'data',
      role: ACCESS[action] === 'write' ? 'write' : 'read',
      checksKeys: true,
      operationId,
      summary,
      parameters: [timeout],
      body: { description: 'The arguments', content: [{ type: JSON_TYPE, schema: REQUESTS[action] }] },
      responses: [
        { status: 200, description: 'The result', content: [{ type: JSON_TYPE, schema: RESULTS[action] }] },
        ...Object.entries(failures).map(([status, description]) => ({ status: Number(status), description })),
      ],
    }
  })
}

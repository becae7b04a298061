/** `GET /admin/snapshots`: the point-in-time views that each store holds. */
import type { KeySpan } from '../../../protocol/index.ts'
import type { OpenSnapshotsDocument } from '../../documents/index.ts'
import { percentEncode } from '../../encoding/percent.ts'
import { json, operating } from '../../openapi/admin-definitions.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import { queryStores } from './fan-out.ts'
import * as schemas from './schemas.ts'

interface StoreSnapshots {
  readonly snapshots: readonly Omit<OpenSnapshotsDocument['snapshots'][number], 'store'>[]
}

/** Keeps the list of a store with the maximum number of views within one message. */
const BOUND_BYTES_MAX = 100

export function openSnapshotRoutes({ recall }: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      method: 'GET',
      path: '/admin/snapshots',
      operationId: 'listOpenSnapshots',
      summary: 'List open snapshots, oldest first, with one entry for each store that holds a part',
      responses: [json(schemas.openSnapshots, 'The snapshots')],
      handler: async (exchange) => {
        const { answers, missing } = await queryStores(exchange, recall, 'snapshots', {})
        const snapshots = answers
          .flatMap(({ store, document }) =>
            ((document as Partial<StoreSnapshots>).snapshots ?? []).map((part) => ({ store, ...part })),
          )
          .sort((a, b) => b.ageSeconds - a.ageSeconds)
        exchange.sendJson(200, { snapshots, missing })
      },
    }),
  ]
}

/** A store's response to the query. */
export function describeSnapshots(
  views: readonly { readonly spans: readonly KeySpan[]; readonly ageMs: number; readonly idleMs: number }[],
): StoreSnapshots {
  const snapshots = views.map(({ spans, ageMs, idleMs }) => {
    const end = spans.at(-1)?.end
    return {
      start: percentEncode(spans[0]?.start.slice(0, BOUND_BYTES_MAX) ?? ''),
      end: end === undefined ? null : percentEncode(end.slice(0, BOUND_BYTES_MAX)),
      ageSeconds: Math.round(ageMs) / 1000,
      idleSeconds: Math.round(idleMs) / 1000,
    }
  })
  return { snapshots }
}

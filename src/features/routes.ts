/** The routes that the features add to the gateway, and the functions that start or describe a gateway with them. */
import {
  type AddedRoutes,
  type ApiDocument,
  describeRoutes,
  type Gateway,
  type GatewayOptions,
  openGateway,
} from '../gateway/index.ts'
import { collectionRoutes } from './collections/index.ts'
import { comparisonRoutes, rebuildRoutes } from './consistency/index.ts'
import type { RouterWithFeatures } from './router.ts'
import { storeCompactionRoutes } from './store-compaction/index.ts'
import { tokenRoutes } from './tokens/index.ts'
import { recoveryRoutes } from './unsafe-recovery/index.ts'
import { usageRoute } from './usage/index.ts'

type Options = GatewayOptions & { readonly router: RouterWithFeatures }

/** A route reads `router.admin` for each request, because a `FollowingRouter` replaces it with the cluster. */
function featureRoutes({ router, settings }: Options): AddedRoutes {
  return {
    afterQueues: collectionRoutes(),
    afterChanges: [usageRoute()],
    afterOperators: [...rebuildRoutes(router), ...storeCompactionRoutes(router)],
    afterKeptRanges: [...comparisonRoutes(router), ...recoveryRoutes(router)],
    afterConfig: tokenRoutes(settings),
  }
}

/** Resolves when the gateway listens; rejects with Node's error when it cannot. */
export function startGateway(options: Options): Promise<Gateway> {
  return openGateway(options, featureRoutes(options))
}

/** Builds the OpenAPI document without starting a gateway. The options are only used when handling requests. */
export function describeApi(version: string): ApiDocument {
  return describeRoutes(version, featureRoutes({} as Options))
}

/** Binds a transport to the first cluster that names itself. Gateways of other clusters then reject its requests. */
import type { HttpResponse } from './messages.ts'
import type { WireResponse } from './wire.ts'

export const CLUSTER_HEADER = 'flotilla-cluster'
const ANY_CLUSTER = '*'

export class ClusterBinding {
  identity: string
  #onReplaced: ((identity: string) => void) | undefined

  /** `onReplaced` is called at most once. */
  constructor(onReplaced: (identity: string) => void, identity = ANY_CLUSTER) {
    this.identity = identity
    this.#onReplaced = onReplaced
  }

  learn({ headers }: WireResponse): void {
    if (this.identity === ANY_CLUSTER) this.identity = headers[CLUSTER_HEADER] ?? ANY_CLUSTER
  }

  /** Takes all responses to one request. Returns the rejection of another cluster, unless the bound one responded. */
  findReplacement(responses: readonly HttpResponse[]): HttpResponse | undefined {
    const rejection = responses.find(isFromOtherCluster)
    const identity = rejection?.headers[CLUSTER_HEADER]
    if (identity === undefined || responses.some(isFromBoundCluster)) return undefined
    this.#onReplaced?.(identity)
    this.#onReplaced = undefined
    return rejection
  }
}

function isFromOtherCluster({ problem }: HttpResponse): boolean {
  return problem?.reason === 'cluster-replaced'
}

/** A proxy's error page and a gateway that is not ready show nothing. */
function isFromBoundCluster(response: HttpResponse): boolean {
  const { ok, problem } = response
  return ok || (problem !== undefined && problem.code !== 'NOT_READY' && !isFromOtherCluster(response))
}

/** Binds a transport to the first cluster that names itself. Gateways of other clusters then reject its requests. */
import { utf8Encode } from '../../../base/index.ts'
import { type FailedAttempt, HttpResponse } from './messages.ts'
import type { WireResponse } from './wire.ts'

export const CLUSTER_HEADER = 'flotilla-cluster'
const ANY_CLUSTER = '*'
/** A load balancer may choose a gateway per connection, so the probes of a round are concurrent. */
const PROBES_PER_ROUND = 4
const PROBE_ROUNDS = 4
const ROUND_PAUSE_MS = 500

type Probe = (endpoint: string, delayMs: number) => Promise<HttpResponse | FailedAttempt>

export interface BoundCluster {
  readonly identity: string
  /** The cluster that the client left for this one, because it did not respond. */
  readonly former?: string
}

export class ClusterBinding {
  identity: string
  readonly #former: string | undefined
  #onReplaced: ((next: BoundCluster) => void) | undefined
  /** Shared by concurrent requests. */
  #search: Promise<boolean> | undefined

  /** `onReplaced` is called at most once. */
  constructor(onReplaced: (next: BoundCluster) => void, bound?: BoundCluster) {
    this.identity = bound?.identity ?? ANY_CLUSTER
    this.#former = bound?.former
    this.#onReplaced = onReplaced
  }

  learn({ headers }: WireResponse): void {
    if (this.identity === ANY_CLUSTER) this.identity = headers[CLUSTER_HEADER] ?? ANY_CLUSTER
  }

  /** Chooses among all responses to one request. Follows another cluster only if the bound one no longer responds. */
  async choose(responses: readonly HttpResponse[], probe: Probe): Promise<HttpResponse | undefined> {
    const rejection = responses.find(isFromOtherCluster)
    const identity = rejection?.headers[CLUSTER_HEADER]
    if (rejection === undefined || identity === undefined) return responses.at(-1)
    // An outnumbered cluster does not name itself, so the former one is at least as large as the bound one.
    if (identity === this.#former) return this.#follow({ identity }, rejection)
    const own = responses.findLast(isFromBoundCluster)
    if (own !== undefined) return own
    if (this.#onReplaced === undefined) return rejection
    this.#search ??= reachesBoundCluster(rejection.endpoint, probe).finally(() => {
      this.#search = undefined
    })
    if (await this.#search) return misrouted(rejection)
    return this.#follow({ identity, former: this.identity }, rejection)
  }

  #follow(next: BoundCluster, rejection: HttpResponse): HttpResponse {
    this.#onReplaced?.(next)
    this.#onReplaced = undefined
    return rejection
  }
}

async function reachesBoundCluster(endpoint: string, probe: Probe): Promise<boolean> {
  for (let round = 0; round < PROBE_ROUNDS; round++) {
    const delayMs = round === 0 ? 0 : ROUND_PAUSE_MS
    const attempts = await Promise.all(Array.from({ length: PROBES_PER_ROUND }, () => probe(endpoint, delayMs)))
    // A slow gateway may belong to the bound cluster, because the others reject a probe at once.
    if (attempts.some((attempt) => (attempt instanceof HttpResponse ? provesBoundCluster(attempt) : attempt.isTimeout)))
      return true
  }
  return false
}

/** Credentials and routes are checked before the identity, and a proxy may serve a page of its own. */
function provesBoundCluster(response: HttpResponse): boolean {
  return response.ok
    ? response.json?.incarnations !== undefined
    : response.status >= 500 && isFromBoundCluster(response)
}

/** Unlike `cluster-replaced`, this error can be retried, and does not end a watch. */
function misrouted({ endpoint, status, headers, problem, isVerified, hadNoEffect }: HttpResponse): HttpResponse {
  const detail = `${endpoint} leads to gateways of two clusters`
  const document = { ...problem, code: 'NOT_READY', detail, reason: undefined, hint: undefined, retryable: true }
  const response = new HttpResponse(endpoint, status, headers, utf8Encode(JSON.stringify(document)), isVerified)
  return hadNoEffect ? response : response.withOutcome('unknown')
}

function isFromOtherCluster({ problem }: HttpResponse): boolean {
  return problem?.reason === 'cluster-replaced'
}

/** A proxy's error page and a gateway that is not ready show nothing. */
function isFromBoundCluster(response: HttpResponse): boolean {
  const { ok, problem } = response
  return ok || (problem !== undefined && problem.code !== 'NOT_READY' && !isFromOtherCluster(response))
}

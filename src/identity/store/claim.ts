/** Checks at start-up whether this process may use its store id. `identity-guard.ts` describes the mechanism. */
import type { ShardMap, StoreId } from '../../../shard-map/index.ts'
import { type Clock, sleep } from '../../base/index.ts'
import { callStore, IdentityError, type Reply, type Request, type StoreInstance } from '../../protocol/index.ts'
import type { Transport } from '../../transport/index.ts'
import { alreadyRunningError, fencedError } from '../identity-error.ts'
import { checkRegistration } from './bootstrap.ts'
import { isFenced } from './instance-registry.ts'

export interface ClaimOptions {
  readonly clock: Clock
  /** A transport with a unique temporary address. */
  readonly probeTransport: Transport
  readonly cluster: string
  /** This instance, with its directory's next generation, which has not been announced yet. */
  readonly self: StoreInstance
  /** The known peer stores. */
  readonly others: readonly StoreId[]
  /** Whether a peer's map is that of another cluster, whose registrations say nothing about this directory. */
  readonly isForeign?: ((map: ShardMap) => boolean) | undefined
}

export type ClaimVerdict =
  | { readonly kind: 'granted' }
  | { readonly kind: 'refused'; readonly refusal: IdentityError }
  /** The id is free, but the directory is a stale copy. `newest` is the latest instance that peers remember. */
  | { readonly kind: 'rolled-back'; readonly newest: StoreInstance }

const GRANTED: ClaimVerdict = { kind: 'granted' }

/** Time for a running instance to reconnect after a broker outage. Stores retry four times per second. */
const RECONNECT_GRACE_MS = 1_000
const ATTEMPT_MS = 300
const PAUSE_MS = 50
/** If the broker cannot report whether an address is in use, it counts as free after this timeout. */
const SILENCE_MS = 600
/**
 * The timeout for an address that is subscribed but unresponsive. A busy process responds much sooner, and a frozen or
 * powered-off machine whose broker connection lingers must not block its successor forever.
 */
const UNRESPONSIVE_HOLDER_MS = 10_000

/** Waits for as long as no broker is available. Resolves to `granted` if the transport is closed meanwhile. */
export async function claim(options: ClaimOptions): Promise<ClaimVerdict> {
  const { clock, probeTransport, self, others } = options
  await untilConnected(clock, probeTransport)
  const holder = checkHolder(options)
  const rest = others.filter((id) => id !== self.store).map((id) => checkWithPeer(options, id))
  const refused = new Promise<ClaimVerdict>((resolve) => {
    for (const each of rest) void each.then((verdict) => verdict.kind === 'refused' && resolve(verdict))
  })
  // Prefer reporting a running instance, which is the most useful error and arrives quickly.
  const early = await Promise.race([holder, refused.then(() => sleep(clock, ATTEMPT_MS))])
  if (early?.kind === 'refused') return early
  return await Promise.race([refused, Promise.all([holder, ...rest]).then(mostSevere)])
}

/** Waits for the broker. If it was down or `isNewBroker` is set, also waits for running stores to reconnect. */
export async function untilConnected(clock: Clock, probeTransport: Transport, isNewBroker = false): Promise<void> {
  if (probeTransport.state === 'closed' || (probeTransport.state === 'open' && !isNewBroker)) return
  while (probeTransport.state === 'connecting' || probeTransport.state === 'reconnecting') await sleep(clock, PAUSE_MS)
  await sleep(clock, RECONNECT_GRACE_MS)
}

function mostSevere(verdicts: readonly ClaimVerdict[]): ClaimVerdict {
  let worst = GRANTED
  for (const verdict of verdicts) {
    if (verdict.kind === 'refused') return verdict
    if (verdict.kind !== 'rolled-back') continue
    if (worst.kind !== 'rolled-back' || verdict.newest.generation > worst.newest.generation) worst = verdict
  }
  return worst
}

async function checkHolder(options: ClaimOptions): Promise<ClaimVerdict> {
  const { self, cluster } = options
  const replies = await queryStore(options, self.store, UNRESPONSIVE_HOLDER_MS, [
    { kind: 'identify', store: self.store },
  ])
  if (replies === undefined) return GRANTED
  // Any response, even an error or an unreadable one, proves that an instance is running.
  const [reply] = replies
  return {
    kind: 'refused',
    refusal: alreadyRunningError(self, cluster, reply?.kind === 'identity' ? reply.instance : undefined),
  }
}

/** Checks this directory against the generation and incarnation that a peer has recorded. */
async function checkWithPeer(options: ClaimOptions, store: StoreId): Promise<ClaimVerdict> {
  const { self } = options
  const replies = await queryStore(options, store, SILENCE_MS, [
    { kind: 'identify', store: self.store },
    { kind: 'map', since: 0 },
  ])
  if (replies === undefined) return GRANTED
  const [identity, map] = replies
  const instance = identity?.kind === 'identity' ? identity.instance : undefined
  if (instance?.incarnation === self.incarnation && isFenced(instance))
    return { kind: 'refused', refusal: fencedError(self, instance) }
  if (map?.kind === 'map' && map.map !== undefined && options.isForeign?.(map.map) !== true) {
    const verdict = checkRegistration(map.map, self.store, self.incarnation)
    if (verdict.kind === 'refuse')
      return { kind: 'refused', refusal: new IdentityError('STORE_MISMATCH', verdict.reason) }
  }
  // Generations are announced only once durable, so a peer that has seen this one or a higher one saw newer data.
  const isRolledBack = instance?.incarnation === self.incarnation && instance.generation >= self.generation
  return isRolledBack ? { kind: 'rolled-back', newest: instance } : GRANTED
}

/**
 * Retries until a store has responded to all requests. Returns undefined if its address is unused, it stays
 * unresponsive for `timeoutMs`, or the transport closes. An unreadable response becomes an undefined element.
 */
export async function queryStore(
  { clock, probeTransport }: Pick<ClaimOptions, 'clock' | 'probeTransport'>,
  store: StoreId,
  timeoutMs: number,
  requests: readonly Request[],
): Promise<readonly (Reply | undefined)[] | undefined> {
  for (let sinceMs = clock.nowMs(); ; await sleep(clock, PAUSE_MS)) {
    if (probeTransport.state === 'closed') return undefined
    if (probeTransport.state !== 'open') {
      // Time without a broker does not count towards the timeout.
      sinceMs = clock.nowMs()
      continue
    }
    const lookup = probeTransport.isTaken(store)
    const unclaimed = lookup.then((isTaken) => (isTaken === false ? 'unclaimed' : new Promise<never>(() => {})))
    const replies = await Promise.race([
      Promise.all(requests.map((request) => send(probeTransport, store, request))),
      unclaimed,
    ])
    if (replies === 'unclaimed') return undefined
    if (replies.every((reply) => reply !== 'silent')) {
      return replies.map((reply) => (typeof reply === 'string' ? undefined : reply))
    }
    const waitedMs = clock.nowMs() - sinceMs
    if (probeTransport.state === 'open' && waitedMs >= ((await lookup) === true ? timeoutMs : SILENCE_MS))
      return undefined
  }
}

function send(probeTransport: Transport, to: StoreId, request: Request): Promise<Reply | 'unreadable' | 'silent'> {
  return new Promise((resolve) => {
    callStore(probeTransport, to, request, ATTEMPT_MS, (reply, failure) => {
      resolve(reply ?? (failure === undefined ? 'unreadable' : 'silent'))
    })
    probeTransport.flush()
  })
}

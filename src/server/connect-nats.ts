import { type Client, invalidArgument, RouterClient } from '../client/index.ts'
import { type ErrorCode, FlotillaError } from '../protocol/index.ts'
import { FollowingRouter } from '../router/index.ts'
import { discoverCluster, openNatsTransport, TransportError, type TransportErrorCode } from '../transport/index.ts'
import type { ConnectOptions } from './connect-options.ts'
import { LocalAdmin } from './local-admin.ts'
import { withoutUndefined } from './nats-credentials.ts'
import { newClientWorld, systemClock, systemRandom, uniqueName } from './system.ts'

/** Maps connection failures to public error codes. Only a missing broker or cluster is retryable. */
const CODES: Readonly<Record<TransportErrorCode, ErrorCode>> = {
  BAD_ID: 'INVALID_ARGUMENT',
  BAD_OPTIONS: 'INVALID_ARGUMENT',
  SEVERAL_CLUSTERS: 'INVALID_ARGUMENT',
  AUTH_FAILED: 'UNAUTHENTICATED',
  TLS_FAILED: 'UNAVAILABLE',
  NO_BROKER: 'UNAVAILABLE',
  NO_CLUSTER: 'UNAVAILABLE',
}

function explained(error: unknown): unknown {
  if (!(error instanceof TransportError)) return error
  const { code, message } = error
  const retryable = code === 'NO_BROKER' || code === 'NO_CLUSTER'
  return new FlotillaError({ code: CODES[code], message, outcome: 'none', retryable }, { cause: error })
}

export async function connectOverNats(url: string, options: ConnectOptions): Promise<Client> {
  return await openClient(url, options).catch((error: unknown) => {
    throw explained(error)
  })
}

async function openClient(url: string, options: ConnectOptions): Promise<Client> {
  for (const name of ['maxConnections', 'headers'] as const)
    if (options[name] !== undefined) throw invalidArgument(`${name} applies only to http:// and https:// addresses`)
  const servers = url.split(',').map((server) => server.trim())
  const { user, password, token, nkey, creds, clusterKey, tls } = options
  const broker = {
    servers,
    credentials: withoutUndefined({ user, password, token, nkey, creds }),
    ...(tls === undefined ? {} : { tls }),
  }
  const found = await discoverCluster({
    ...broker,
    clock: systemClock,
    ...(options.clusterId === undefined ? {} : { clusterId: options.clusterId }),
  })
  const transport = await openNatsTransport({
    clusterId: found.clusterId,
    address: `client-${uniqueName()}`,
    incarnation: '',
    role: 'client',
    ...broker,
    clusterKey,
    clock: systemClock,
    random: systemRandom,
  })
  let next = 0
  const following = new FollowingRouter({
    clock: systemClock,
    random: systemRandom,
    transport,
    anyStore: () => found.stores[next++ % found.stores.length] ?? '',
    discover: () => discoverCluster({ ...broker, clock: systemClock, clusterId: found.clusterId }),
    close: () => transport.close(),
  })
  await following.follower.started
  const { router } = following
  const admin = new LocalAdmin(router)
  const close = (): Promise<void> => admin.close().finally(() => router.close())
  return new RouterClient(following, close, undefined, newClientWorld(), newKeyOf(options), admin.send)
}

function newKeyOf({ exactlyOnce }: ConnectOptions): (() => string) | undefined {
  return exactlyOnce === true ? uniqueName : undefined
}

import { type Client, invalidArgument, RouterClient } from '../client/index.ts'
import { featureAdmin } from '../features/index.ts'
import { FollowingRouter } from '../router/index.ts'
import { newClientWorld, systemClock, systemRandom, uniqueName, VERSION } from '../system/index.ts'
import { discoverCluster, type NatsCredentials, openNatsTransport } from '../transport/index.ts'
import { publicBrokerError } from './broker-error.ts'
import type { ConnectOptions } from './connect-options.ts'
import { LocalAdmin } from './local-admin.ts'

export async function connectOverNats(url: string, options: ConnectOptions): Promise<Client> {
  return await openClient(url, options).catch((error: unknown) => {
    throw publicBrokerError(error)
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
    release: VERSION,
    addAdmin: featureAdmin,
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

/** Selects the broker credentials that are defined in a set of options. */
function withoutUndefined(credentials: Record<keyof NatsCredentials, string | undefined>): NatsCredentials {
  return Object.fromEntries(Object.entries(credentials).filter(([, value]) => value !== undefined))
}

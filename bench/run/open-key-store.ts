/** Opens the `KeyStore` of the system that the command line names. */
import { LIMITS, unreachable } from '../../src/base/index.ts'
import { etcdKeyStore, flotillaKeyStore, type KeyStore, openJetStreamKeyStore } from '../cleanup/index.ts'
import { type ClusterOptions, httpUrl, JETSTREAM_BUCKET } from './run-options.ts'

/** Runs `work`, and always closes the connection. */
export async function withKeyStore<Result>(
  options: ClusterOptions,
  work: (store: KeyStore) => Promise<Result>,
): Promise<Result> {
  const store = await openKeyStore(options)
  try {
    return await work(store)
  } finally {
    await store.close()
  }
}

async function openKeyStore({ target, endpoints, token, timeoutMs }: ClusterOptions): Promise<KeyStore> {
  switch (target) {
    case 'flotilla-http':
      return await openFlotilla(endpoints.map(httpUrl), token, timeoutMs)
    case 'flotilla-native':
      // As in a run, the token is a gateway's, and the broker's credentials are part of the URL.
      return await openFlotilla(endpoints, undefined, timeoutMs)
    case 'etcd-grpc':
    case 'etcd-http':
      return etcdKeyStore(endpoints.map(httpUrl)[0] as string, timeoutMs)
    case 'jetstream':
      return await openJetStreamKeyStore(endpoints, JETSTREAM_BUCKET, timeoutMs)
    default:
      return unreachable(target)
  }
}

async function openFlotilla(urls: readonly string[], token: string | undefined, timeoutMs: number): Promise<KeyStore> {
  const { connect } = await import('../../src/index.ts')
  const client = await connect(urls.join(','), token === undefined ? {} : { token })
  return flotillaKeyStore(client, Math.min(Math.ceil(timeoutMs), LIMITS.requestTimeoutMsMax))
}

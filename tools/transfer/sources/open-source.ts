/** From the words of a command line to the database that they mean. */
import type { Clock } from '../../../src/base/index.ts'
import { type Endpoint, readClientFile, readClientTls, UsageError } from '../../cli/index.ts'
import type { Source } from '../source.ts'
import { EtcdSource } from './etcd.ts'

export const SOURCES = ['etcd', 'jetstream-kv', 'redis'] as const

export interface SourceFlags {
  readonly prefix: string
  readonly sourceCa?: string
  readonly sourceCert?: string
  readonly sourceKey?: string
  readonly sourceCreds?: string
}

interface Address {
  readonly url: URL
  readonly user: string
  readonly password: string
  /** Without secrets. */
  readonly shown: string
}

const NATS_PORT = 4222
const REDIS_DATABASES_MAX = 1_000_000

/** Rejects with CliError where nothing answers, and with UsageError for words that cannot be right. */
export async function openSource(kind: string, text: string, flags: SourceFlags, clock: Clock): Promise<Source> {
  const prefix = Buffer.from(flags.prefix, 'utf8')
  const tls = readClientTls({ ca: flags.sourceCa, cert: flags.sourceCert, key: flags.sourceKey }, '--source-')
  if (flags.sourceCreds !== undefined && kind !== 'jetstream-kv')
    throw new UsageError('--source-creds is for jetstream-kv')
  switch (kind) {
    case 'etcd': {
      const { url, user, password } = addressOf(text, ['http:', 'https:'], 'http://HOST:2379')
      return new EtcdSource({ endpoint: endpointOf(url), user, password, tls, prefix, clock })
    }
    case 'jetstream-kv': {
      const expected = 'nats://HOST:4222/BUCKET'
      const { url, user, password } = addressOf(text, ['nats:', 'tls:'], expected)
      const bucket = decodeURIComponent(url.pathname.slice(1))
      if (!/^[-\w]+$/.test(bucket)) throw new UsageError(`the address names no bucket; expected ${expected}`)
      const credentials =
        flags.sourceCreds === undefined ? undefined : readClientFile('--source-creds', flags.sourceCreds)
      const servers = `${url.hostname}:${url.port === '' ? NATS_PORT : url.port}`
      const isTls = url.protocol === 'tls:' || Object.keys(tls).length > 0
      // Each client is loaded only where it is needed.
      const { JetStreamSource } = await import('./jetstream.ts')
      return await JetStreamSource.open({ servers, user, password, credentials, isTls, tls, bucket, prefix, clock })
    }
    case 'redis': {
      const { url, shown } = addressOf(text, ['redis:', 'rediss:'], 'redis://HOST:6379/0')
      const database = url.pathname.length > 1 ? Number(url.pathname.slice(1)) : 0
      if (!Number.isInteger(database) || database < 0 || database > REDIS_DATABASES_MAX)
        throw new UsageError(`${shown} names no database; expected a number, as in redis://HOST:6379/0`)
      const { RedisSource } = await import('./redis.ts')
      return await RedisSource.open({
        url: url.href,
        shown,
        database,
        tls: url.protocol === 'rediss:' || Object.keys(tls).length > 0 ? tls : undefined,
        prefix,
      })
    }
    default:
      throw new UsageError(`${JSON.stringify(kind)} is not one of ${SOURCES.join(', ')}`, kind, SOURCES)
  }
}

function addressOf(text: string, protocols: readonly string[], expected: string): Address {
  let url: URL
  try {
    url = new URL(/^[a-z][a-z0-9+.-]*:\/\//i.test(text) ? text : `${protocols[0]}//${text}`)
  } catch {
    // Not shown: a part of it may be a password.
    throw new UsageError(`that is no address; expected ${expected}`)
  }
  const user = decodeURIComponent(url.username)
  const password = decodeURIComponent(url.password)
  const shownUrl = new URL(url)
  shownUrl.password = password === '' ? '' : 'PASSWORD'
  if (url.hostname === '' || !protocols.includes(url.protocol))
    throw new UsageError(`${shownUrl.href} is no address for this; expected ${expected}`)
  return { url, user, password, shown: shownUrl.href }
}

function endpointOf(url: URL): Endpoint {
  const isTls = url.protocol === 'https:'
  const port = url.port === '' ? (isTls ? 443 : 80) : Number(url.port)
  return { host: url.hostname.replace(/^\[(.*)\]$/, '$1'), port, isTls, text: url.origin }
}

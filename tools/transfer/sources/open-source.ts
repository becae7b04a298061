/** Parses the source arguments of `flotilla migrate` and creates the adapter. */
import { readClientFile, readClientTls, type Session, UsageError } from '../../cli/index.ts'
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
  /** The URL without its password. */
  readonly shown: string
}

const NATS_PORT = 4222
const REDIS_PORT = 6379
const REDIS_DATABASES_MAX = 1_000_000

/** Rejects with `UsageError` for invalid arguments. */
export async function openSource(kind: string, text: string, flags: SourceFlags, session: Session): Promise<Source> {
  const { clock } = session.context
  const prefix = Buffer.from(flags.prefix, 'utf8')
  const tls = readClientTls({ ca: flags.sourceCa, cert: flags.sourceCert, key: flags.sourceKey }, '--source-')
  if (flags.sourceCreds !== undefined && kind !== 'jetstream-kv')
    throw new UsageError('--source-creds is for jetstream-kv')
  switch (kind) {
    case 'etcd': {
      const { url, user, password } = addressOf(text, ['http:', 'https:'], 'http://HOST:2379')
      return new EtcdSource({ origin: url.origin, user, password, tls }, prefix, clock)
    }
    case 'jetstream-kv': {
      const expected = 'nats://HOST:4222/BUCKET'
      const { url, user, password } = addressOf(text, ['nats:', 'tls:'], expected)
      const bucket = decode('bucket', url.pathname.slice(1))
      if (!/^[-\w]+$/.test(bucket)) throw new UsageError(`<url> must name a bucket, as in ${expected}`)
      const credentials =
        flags.sourceCreds === undefined ? undefined : readClientFile('--source-creds', flags.sourceCreds)
      const servers = `${url.hostname}:${url.port === '' ? NATS_PORT : url.port}`
      const isTls = url.protocol === 'tls:' || Object.keys(tls).length > 0
      // The client libraries are loaded on demand.
      const { JetStreamSource } = await import('./jetstream.ts')
      return await JetStreamSource.open({
        servers,
        user,
        password,
        credentials,
        isTls,
        tls,
        bucket,
        prefix,
        clock,
        connectTimeoutMs: session.chosenTimeoutMs,
      })
    }
    case 'redis': {
      const { url, user, password, shown } = addressOf(text, ['redis:', 'rediss:'], 'redis://HOST:6379/0')
      const database = Number(url.pathname.slice(1) || url.searchParams.get('db'))
      if (!Number.isInteger(database) || database < 0 || database > REDIS_DATABASES_MAX)
        throw new UsageError(`the database in ${shown} must be a number, as in redis://HOST:6379/0`)
      const { RedisSource } = await import('./redis.ts')
      return new RedisSource({
        host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
        port: Number(url.port || REDIS_PORT),
        username: user || (url.searchParams.get('username') ?? ''),
        password: password || (url.searchParams.get('password') ?? ''),
        shown,
        database,
        tls: url.protocol === 'rediss:' || Object.keys(tls).length > 0 ? tls : undefined,
        prefix,
        clock,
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
    // The message omits the text, which may contain a password.
    throw new UsageError(`<url> must have the form ${expected}`)
  }
  const user = decode('user name', url.username)
  const password = decode('password', url.password)
  const shownUrl = new URL(url)
  shownUrl.password = password === '' ? '' : 'PASSWORD'
  shownUrl.searchParams.delete('password')
  if (url.hostname === '' || !protocols.includes(url.protocol))
    throw new UsageError(`${shownUrl.href} must have the form ${expected}`)
  return { url, user, password, shown: shownUrl.href }
}

function decode(part: string, text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new UsageError(`the ${part} in <url> must be percent-encoded; write a percent sign as %25`)
  }
}

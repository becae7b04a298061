/** Maps the flags of `flotilla init` to settings and back, and builds the commands for the other initial members. */
import type { Config } from '../../../src/server/config/index.ts'
import { shellWord, UsageError } from '../../cli/index.ts'

export interface InitFlags {
  readonly config?: string
  readonly force?: true
  readonly dryRun?: true
  readonly id: string
  readonly dir?: string
  readonly label: readonly string[]
  readonly cluster?: string
  readonly join?: true
  readonly bootstrap?: string
  readonly replicas?: string
  readonly shards?: string
  readonly nats?: string
  readonly embedded?: string
  readonly listen?: string
  readonly tokenHash?: string
  readonly allowAnonymous?: true
  readonly set: readonly string[]
}

const FLAGS: Readonly<Record<string, string>> = {
  'store.id': '--id',
  'store.dir': '--dir',
  'store.labels': '--label',
  'cluster.id': '--cluster',
  'cluster.join': '--join',
  'cluster.bootstrap.stores': '--bootstrap',
  'cluster.bootstrap.replicas': '--replicas',
  'cluster.bootstrap.shards': '--shards',
  'transport.servers': '--nats',
  'transport.embedded': '--embedded',
  'gateway.listen': '--listen',
  'gateway.tokens': '--token-hash',
  'gateway.allowAnonymous': '--allow-anonymous',
}

/** Returns unparsed values by setting name. `--set` takes precedence over the dedicated flags. */
export function textsOf(flags: InitFlags): Readonly<Record<string, string>> {
  const { tokenHash } = flags
  const id = flags.id
  if (flags.join && (flags.bootstrap ?? flags.shards) !== undefined)
    throw new UsageError('--join must not be combined with --bootstrap or --shards, which describe a new cluster')
  const values: Readonly<Record<string, string | undefined>> = {
    'store.id': id,
    'store.dir': flags.dir,
    'store.labels':
      flags.label.length === 0 ? undefined : JSON.stringify(Object.fromEntries(flags.label.map(pairOf('--label')))),
    'cluster.id': flags.cluster,
    'cluster.join': flags.join && 'true',
    'cluster.bootstrap.stores': flags.join ? undefined : (flags.bootstrap ?? id),
    [flags.join ? 'placement.replicas' : 'cluster.bootstrap.replicas']: flags.replicas,
    'cluster.bootstrap.shards': flags.shards,
    'transport.servers': flags.nats,
    'transport.embedded': flags.embedded,
    'gateway.listen': flags.listen,
    'gateway.tokens':
      tokenHash === undefined ? undefined : JSON.stringify([{ name: 'admin', role: 'admin', hash: tokenHash }]),
    'gateway.allowAnonymous': flags.allowAnonymous === true ? 'true' : undefined,
  }
  const texts = Object.entries(values).flatMap(([name, text]): [string, string][] =>
    text === undefined ? [] : [[name, text]],
  )
  return Object.fromEntries([...texts, ...flags.set.map(pairOf('--set'))])
}

function pairOf(flag: string): (word: string) => [string, string] {
  return (word) => {
    const equals = word.indexOf('=')
    if (equals > 0) return [word.slice(0, equals), word.slice(equals + 1)]
    throw new UsageError(
      `${flag} must have the form ${flag === '--set' ? 'key=value' : 'name=value'}, but is ${JSON.stringify(word)}`,
    )
  }
}

/** Rewrites an error to name the flag that the user typed, such as `--id` instead of `--set store.id`. */
export function withFlagNames(sentence: string): string {
  return sentence.replace(/^--set ([A-Za-z.]+):/, (whole, name: string) => {
    const flag = FLAGS[name]
    return flag === undefined ? whole : `${flag}:`
  })
}

/** Returns the `init` arguments for each other initial member. */
export function otherStores({ cluster, store, gateway }: Config, file: string, flags: InitFlags): readonly string[] {
  const { stores } = cluster.bootstrap
  const place = stores.indexOf(store.id)
  if (place < 0 || cluster.join) return []
  const { host, port, text } = gateway.listen
  const isHere = host === 'localhost' || host === '::1' || host.startsWith('127.')
  const shared: readonly (readonly [string, string | undefined])[] = [
    ['--cluster', flags.cluster],
    ['--bootstrap', flags.bootstrap ?? stores.join(',')],
    ['--replicas', flags.replicas],
    ['--shards', flags.shards],
    // Do not print credentials.
    ['--nats', flags.nats?.includes('@') === true ? 'NATS_SERVERS' : flags.nats],
    ['--embedded', flags.embedded],
  ]
  const folder = /^(.*[/\\])?/.exec(file)?.[0] ?? ''
  return stores.flatMap((id, other) => {
    if (other === place) return []
    // Stores on one machine need distinct ports and files. The address of a remote store is not known here.
    const listen = isHere ? text.replace(/[0-9]+$/, String(port + (port === 0 ? 0 : other - place))) : 'HOST:PORT'
    const options = [['--id', id], ...shared, ['--listen', listen]].flatMap(([name, value]) =>
      name === undefined || value === undefined ? [] : [name, shellWord(value)],
    )
    return [[...(isHere ? [shellWord(`${folder}${id}.yaml`)] : [shellWord(file)]), ...options].join(' ')]
  })
}

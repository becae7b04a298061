/** Maps the flags of `flotilla init` to settings and back. */
import { UsageError } from '../../cli/index.ts'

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

export function pairOf(flag: string): (word: string) => [string, string] {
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

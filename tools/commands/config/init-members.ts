/**
 * Builds the `init` commands for the other initial members. Every flag is repeated, has its secret value replaced by a
 * placeholder, or is named as one that differs between stores. None is dropped silently.
 */
import { type Config, SETTINGS, settingFromText } from '../../../src/config/index.ts'
import { shellPath, shellWord } from '../../cli/index.ts'
import { type InitFlags, pairOf, textsOf } from './init-settings.ts'

export interface OtherMembers {
  /** The arguments of `init` for each member. */
  readonly commands: readonly string[]
  /** What the user must supply before running them. */
  readonly notes: readonly string[]
}

/** The commands set these themselves. */
const GENERATED = ['store.id', 'gateway.listen']
const PER_STORE = /^(store\.dir|store\.labels|storage\.logDir|gateway\.advertise)(\.|$)/
/** These are repeated, because a member without them would serve plaintext. */
const CERTIFICATE = /^gateway\.tls(\.certFile|\.keyFile)?$/

/** `hasAddedCredentials` means that the file has broker credentials that the flags do not contain. */
export function otherMembers(
  config: Config,
  file: string,
  flags: InitFlags,
  hasAddedCredentials: boolean,
): OtherMembers {
  const { cluster, store, gateway } = config
  const { stores } = cluster.bootstrap
  const place = stores.indexOf(store.id)
  const shared = hasAddedCredentials
    ? [
        `Every other store and native client needs the broker credentials in ${file}; init copies them with --credentials-from.`,
      ]
    : []
  if (place < 0 || cluster.join || stores.length === 1) return { commands: [], notes: shared }
  const { host, port, text } = gateway.listen
  const isHere = host === 'localhost' || host === '::1' || host.startsWith('127.')
  const { words, notes } = sharedFlags(config, flags)
  notes.push(...shared)
  const credentials = hasAddedCredentials ? ` --credentials-from ${isHere ? shellPath(file) : 'COPY'}` : ''
  if (hasAddedCredentials && !isHere) notes.push(`Replace COPY with the path of a copy of ${file}, which is secret.`)
  const certificate = Object.keys(textsOf(flags)).filter((name) => CERTIFICATE.test(name))
  if (!isHere && gateway.tls && certificate.length > 0) {
    const names = certificate.map((name) => `--set ${name}`).join(', ')
    notes.push(`Use each member's own certificate and key in ${names}; the certificate must match its address.`)
  }
  const folder = /^(.*[/\\])?/.exec(file)?.[0] ?? ''
  const commands = stores.flatMap((id, other) => {
    if (other === place) return []
    // Stores on one machine need distinct ports and files. The address of a remote store is not known here.
    const listen = isHere
      ? text.replace(/(?<![0-9])[0-9]+$/, String(port + (port === 0 ? 0 : other - place)))
      : 'HOST:PORT'
    const options = ['--id', id, ...words].map(shellWord).join(' ')
    return `${shellPath(isHere ? `${folder}${id}.yaml` : file)} ${options}${credentials} --listen ${shellWord(listen)}`
  })
  return { commands, notes }
}

function sharedFlags(config: Config, flags: InitFlags): { words: string[]; notes: string[] } {
  const notes: string[] = []
  const hidden = (placeholder: string, flag: string): string => {
    notes.push(`Replace ${placeholder} with the value of ${flag}, which is secret.`)
    return placeholder
  }
  const { nats } = flags
  const words = Object.entries({
    '--cluster': flags.cluster,
    '--bootstrap': flags.bootstrap ?? config.cluster.bootstrap.stores.join(','),
    '--replicas': flags.replicas,
    '--shards': flags.shards,
    '--nats':
      nats !== undefined && isSecret('transport.servers', nats, config) ? hidden('NATS_SERVERS', '--nats') : nats,
    '--embedded': flags.embedded,
    '--token-hash': flags.tokenHash,
  }).flatMap(([flag, value]) => (value === undefined ? [] : [flag, value]))
  if (flags.allowAnonymous) words.push('--allow-anonymous')
  const own = [...(flags.dir === undefined ? [] : ['--dir']), ...(flags.label.length === 0 ? [] : ['--label'])]
  for (const [name, value] of new Map(flags.set.map(pairOf('--set')))) {
    if (PER_STORE.test(name)) own.push(`--set ${name}`)
    else if (!GENERATED.includes(name)) {
      const placeholder = name.replace(/\.|(?=[A-Z])/g, '_').toUpperCase()
      words.push('--set', `${name}=${isSecret(name, value, config) ? hidden(placeholder, `--set ${name}`) : value}`)
    }
  }
  if (own.length > 0) notes.push(`Add each member's own ${own.join(', ')}.`)
  return { words, notes }
}

/** `name` is a setting, or an entry of one. The schema also redacts values that grant no access; those are repeated. */
function isSecret(name: string, value: string, { transport }: Config): boolean {
  if (name === 'gateway.tokens') return false
  if (name === 'transport.tls') return transport.tls?.key !== undefined
  if (name.startsWith('transport.tls.')) return name === 'transport.tls.key'
  const { secret } = SETTINGS.get(name) ?? SETTINGS.get(name.slice(0, name.lastIndexOf('.'))) ?? {}
  if (secret !== 'url') return secret !== undefined
  // An escape can hide credentials from the text, and a comment can hide them from the parsed value.
  return `${value}${JSON.stringify(settingFromText(name, value))}`.includes('@')
}

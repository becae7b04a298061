/** The command aliases of the two interactive shells. Input that matches no alias runs as an ordinary CLI command. */

export interface Alias {
  /** The words that the user types. */
  readonly words: readonly string[]
  /** Argument placeholders for the help text. */
  readonly rest: string
  readonly description: string
  readonly command: readonly string[]
  /** Converts arguments that do not start with an option. By default, they are appended to the command. */
  readonly expand?: (command: readonly string[], first: string, others: readonly string[]) => Partial<Expansion>
}

export interface Dialect {
  readonly prompt: string
  readonly title: string
  readonly aliases: readonly Alias[]
}

export interface Expansion {
  readonly words: readonly string[]
  /** The file to which output is redirected. */
  readonly file: string | undefined
}

function alias(
  words: string,
  rest: string,
  description: string,
  command: readonly string[],
  expand?: Alias['expand'],
): Alias {
  return { words: words.split(' '), rest, description, command, ...(expand === undefined ? {} : { expand }) }
}

const RPC_TYPES = /^((RequestVote|PreVote|AppendEntries|InstallSnapshot|TimeoutNow)(,|$))+$/

function asOption(option: string): NonNullable<Alias['expand']> {
  return (command, first, others) => ({ words: [...command, option, first, ...others] })
}

/** Stores exchange RPCs through the broker, so an RPC address before the HTTP address has no use. */
const withoutRpcAddress: Alias['expand'] = (command, id, others) => {
  const hasBoth = others.length >= 2 && others.slice(0, 2).every((word) => /^[^=-][^=]*:\d+$/.test(word))
  return { words: [...command, id, ...others.slice(hasBoth ? 1 : 0)] }
}

/** The aliases of `flotilla shell`. */
export function storeDialect(store: string): Dialect {
  return {
    prompt: `${store}> `,
    title: `store ${store}`,
    aliases: [
      alias('set', 'KEY VALUE', 'store a value', ['put']),
      alias('get', 'KEY', 'print a value', ['get']),
      alias('delete', 'KEY', 'delete a key', ['del']),
      alias('all', '[PREFIX]', 'list keys and values', ['scan']),
      alias('status', '', 'show this store', ['store', 'show', store]),
      alias(
        'log',
        '[N]',
        'show the Raft logs and their last N entries; if shard N exists, only its log',
        ['debug', 'log', '--store', store],
        asOption('--shard-or-entries'),
      ),
    ],
  }
}

/** The aliases of `flotilla manager`. */
export const CLUSTER_DIALECT: Dialect = {
  prompt: 'cluster> ',
  title: 'the cluster',
  aliases: [
    alias('cluster status', '', 'show cluster health', ['status']),
    alias('nodes list', '', 'list stores', ['store', 'ls']),
    alias('node status', 'ID', 'show a store', ['store', 'show']),
    alias(
      'node register',
      'ID [RPC_ADDRESS] HTTP_ADDRESS',
      'register a store before it joins',
      ['store', 'register'],
      withoutRpcAddress,
    ),
    alias('node unregister', 'ID', 'delete the record of a store that never joined or has been removed', [
      'store',
      'forget',
    ]),
    alias('events list', '[N]', 'list events', ['events'], asOption('--limit')),
    alias(
      'events filter',
      'TYPES',
      "list events, or the connected store's RPCs, by type",
      ['events'],
      (command, types, others) =>
        asOption('--type')(RPC_TYPES.test(types) ? ['rpc-log', 'query'] : command, types, others),
    ),
    alias('events stats', '', 'count events by type, and show RPC latencies and errors', [
      'events',
      '--stats',
      '--rpcs',
    ]),
    alias(
      'events export',
      '[FILE]',
      'export events as CSV',
      ['events', '--limit', '1000', '-o', 'csv'],
      (command, file, others) => ({ words: [...command, ...others], file }),
    ),
    alias('health check', '', 'check that every store is reachable and ready', ['ping']),
    alias('replication status', '[SHARD]', 'show the progress of each replica', ['debug', 'log']),
    alias('latency stats', '', 'measure read latency', ['latency']),
    alias('log', '[N]', 'list the last 20 events, or the last N', ['events', '--limit', '20'], asOption('--limit')),
  ],
}

/** Expands an alias into CLI arguments. */
export function expandAlias({ aliases }: Dialect, words: readonly string[]): Expansion {
  const found = aliases.find((candidate) => candidate.words.every((word, position) => words[position] === word))
  if (found === undefined) return { words, file: undefined }
  const rest = words.slice(found.words.length)
  const [first, ...others] = rest
  const expanded =
    first === undefined || first.startsWith('-') ? undefined : found.expand?.(found.command, first, others)
  return { words: [...found.command, ...rest], file: undefined, ...expanded }
}

/** Returns whether the line starts with an option, an alias or one of `commands`. */
export function isKnown({ aliases }: Dialect, words: readonly string[], commands: readonly string[]): boolean {
  const [first = ''] = words
  if (first.startsWith('-') || commands.includes(first)) return true
  return aliases.some((candidate) => candidate.words.every((word, position) => words[position] === word))
}

/** For an unknown command, returns the text and the candidates from which to compute a spelling suggestion. */
export function suggestionInput(
  { aliases }: Dialect,
  words: readonly string[],
  commands: readonly string[],
): { readonly typed: string; readonly candidates: readonly string[] } {
  const [first = '', second] = words
  const family = aliases.filter((candidate) => candidate.words.length > 1 && candidate.words[0] === first)
  if (family.length > 0 && second !== undefined)
    return { typed: `${first} ${second}`, candidates: family.map((each) => each.words.join(' ')) }
  if (family.length > 0) return { typed: first, candidates: [] }
  const beginnings = aliases.map((each) => each.words[0] ?? '')
  return { typed: first, candidates: [...new Set([...beginnings, ...commands])] }
}

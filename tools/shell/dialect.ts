/** The command aliases of the two interactive shells. Input that matches no alias runs as an ordinary CLI command. */

export interface Alias {
  /** The words that the user types. */
  readonly words: readonly string[]
  /** Argument placeholders for the help text. */
  readonly rest: string
  readonly description: string
  readonly command: readonly string[]
  /** Treats the first argument as an output file or an option value. By default, it is appended to the command. */
  readonly restIs?: { readonly kind: 'file' } | { readonly kind: 'value'; readonly option: string }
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
  restIs?: Alias['restIs'],
): Alias {
  return { words: words.split(' '), rest, description, command, ...(restIs === undefined ? {} : { restIs }) }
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
      alias('log', '[SHARD]', 'show the Raft logs of this store', ['debug', 'log', '--store', store]),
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
    alias('node register', 'ID HOST:PORT', 'register a store before it joins', ['store', 'register']),
    alias('node unregister', 'ID', 'delete the record of a store that never joined or has been removed', [
      'store',
      'forget',
    ]),
    alias('events list', '', 'list events', ['events']),
    alias('events filter', 'TYPES', 'list events of these types', ['events'], { kind: 'value', option: '--type' }),
    alias('events stats', '', 'count events by type', ['events', '--stats']),
    alias('events export', '[FILE]', 'export events as CSV', ['events', '--limit', '1000', '-o', 'csv'], {
      kind: 'file',
    }),
    alias('health check', '', 'check that every store is reachable and ready', ['ping']),
    alias('replication status', '[SHARD]', 'show the progress of each replica', ['debug', 'log']),
    alias('latency stats', '', 'measure read latency', ['latency']),
    alias('log', '', 'list the last 20 events', ['events', '--limit', '20']),
  ],
}

/** Expands an alias into CLI arguments. */
export function expandAlias({ aliases }: Dialect, words: readonly string[]): Expansion {
  const found = aliases.find((candidate) => candidate.words.every((word, position) => words[position] === word))
  if (found === undefined) return { words, file: undefined }
  const rest = words.slice(found.words.length)
  const [first, ...others] = rest
  if (found.restIs === undefined || first === undefined || first.startsWith('-'))
    return { words: [...found.command, ...rest], file: undefined }
  switch (found.restIs.kind) {
    case 'file':
      return { words: [...found.command, ...others], file: first }
    case 'value':
      return { words: [...found.command, found.restIs.option, first, ...others], file: undefined }
  }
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

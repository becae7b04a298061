/** Keeps a suggested command on the cluster that the failed command used. */

import { shellWord } from '../../src/base/index.ts'
import type { Context } from './context.ts'

type TargetFlags = Partial<Record<'endpoint' | 'ca' | 'cert' | 'key', string>>

/** Words, which may be quoted, separated by single spaces. More spaces start the explanation. */
const INVOCATION = /(?<=^|\| |^\w+=\S+ )flotilla ([\w-]+)(?: (?:'[^']*'|\\.|[^\s'\\|<>])+)*/g
const WORD = /(?:'[^']*'|\\.|[^ '\\])+/g
const WITHOUT_ENDPOINT = /^(?:demo|start|gateway|init|mirror|completion|version|backup-(?:cat|list|verify))$/
/** These name the endpoint even if a variable supplied it, because it may have been set for one command only. */
const TRANSFERS = ['restore', 'import', 'export', 'migrate', 'backup-diff', 'collection']

/**
 * Adds the endpoint and TLS options, but never the token, to each `flotilla` command that has no endpoint. They precede
 * `--`, after which no word is an option.
 */
export function withTarget(suggestion: string, flags: TargetFlags, env: Context['env']): string {
  return suggestion.replace(INVOCATION, (invocation, command: string) => {
    const words: string[] = invocation.match(WORD) ?? []
    const operands = words.includes('--') ? words.splice(words.indexOf('--')) : []
    const has = (flag: string): boolean => words.some((word) => word === flag || word.startsWith(`${flag}=`))
    if (WITHOUT_ENDPOINT.test(command) || ['-e', '--endpoint', '--help', '--to-dir'].some(has)) return invocation
    const endpoint = flags.endpoint ?? (TRANSFERS.includes(command) ? env.FLOTILLA_ENDPOINT : undefined)
    const options = Object.entries({ '-e': endpoint, '--ca': flags.ca, '--cert': flags.cert, '--key': flags.key })
    const added = options.flatMap(([flag, value]) => (value && !has(flag) ? [flag, shellWord(value)] : []))
    return [...words, ...added, ...operands].join(' ')
  })
}

/** Warns before `bench run` writes to a cluster that holds other data, and asks for confirmation on a terminal. */
import { shellWord } from '../../src/base/index.ts'
import { hasOtherData } from '../cleanup/index.ts'
import { KeySpace, keyRanges } from '../load/index.ts'
import { isOperatingError, OperatingError } from '../operating-error.ts'
import { withKeyStore } from './open-key-store.ts'
import type { RunContext } from './run-context.ts'
import type { RunOptions, SafetyOptions } from './run-options.ts'

/** Rejects if the user declines. Without a terminal it only warns, so that scripts keep running. */
export async function confirmWrites(options: RunOptions, safety: SafetyOptions, context: RunContext): Promise<void> {
  const risk = await findRisk(options)
  if (risk === undefined) return
  const { keyCount, keyPrefix, keyLayout } = options
  const example = new KeySpace(1, keyPrefix, keyLayout).text(0)
  const prefixes = Math.min(keyCount, keyRanges(keyPrefix, keyLayout).length)
  const spread = prefixes === 1 ? '' : `, under up to ${prefixes} prefixes`
  const lines = [
    `warning: ${risk}`,
    `  The benchmark writes up to ${keyCount} keys such as ${example}${spread}.`,
    "  They have binary values, appear in applications' scans and watches, and overwrite keys of the same name.",
    keyLayout === 'spread' && `  --key-layout prefix keeps them all under ${keyPrefix}/.`,
    safety.clean
      ? '  They are deleted when the run ends.'
      : `  Add --clean to delete them after the run, or ${cleanInstruction(options, context.command)}`,
  ]
  for (const line of lines) if (line !== false) context.printError(line)
  if (safety.yes || !context.terminal.isInteractive) return
  if (!(await context.terminal.confirm('Write to this cluster?'))) throw new OperatingError('nothing was written')
}

/** Returns a sentence that ends with the command. It never prints the token. */
export function cleanInstruction({ target, endpoints, keyPrefix, token }: RunOptions, command: string): string {
  const words = ['clean', '-t', target, '-e', endpoints.join(','), `--key-prefix=${keyPrefix}`].map(shellWord)
  const withToken = token === undefined ? '' : ', with the same --token or FLOTILLA_TOKEN'
  return `run this later${withToken}: ${command} ${words.join(' ')}`
}

/** A failed check must not stop the run: a token that is restricted to prefixes can write, but cannot list all keys. */
async function findRisk(options: RunOptions): Promise<string | undefined> {
  try {
    return (await withKeyStore(options, hasOtherData)) ? 'this cluster holds other data' : undefined
  } catch (error) {
    if (!isOperatingError(error)) throw error
    return `this cluster may hold other data; listing its keys failed: ${error.message}`
  }
}

/**
 * Detects arguments that are not valid UTF-8. Node replaces their invalid bytes with U+FFFD, which would silently
 * change a key or value. On Linux the original bytes are still available.
 */
import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { CliError, EXIT } from './cli-error.ts'

const REPLACEMENT = '\ufffd'

/** Returns an error for the first altered argument, if any. `words` must be the last arguments of this process. */
export function lostArgument(words: readonly string[]): CliError | undefined {
  const suspects = words.flatMap((word, index) => (word.includes(REPLACEMENT) ? [index] : []))
  if (suspects.length === 0) return undefined
  const given = givenArguments()?.slice(-words.length)
  if (given === undefined) {
    const sentence = `${JSON.stringify(words[suspects[0] ?? 0])} has U+FFFD, which stands for bytes that are not UTF-8`
    return rejection(sentence, 'BASE64')
  }
  // The argument may contain a genuine U+FFFD.
  const lost = suspects.map((index) => given[index]).find((bytes) => bytes !== undefined && !isUtf8(bytes))
  if (lost === undefined) return undefined
  const shown = lost.toString('latin1').replace(/[^ -~]/g, (character) => `\\x${character.charCodeAt(0).toString(16)}`)
  return rejection(`the argument ${shown} is not UTF-8, and would lose bytes`, lost.toString('base64'))
}

/** Returns the raw arguments, or undefined if the system does not expose them. */
function givenArguments(): readonly Buffer[] | undefined {
  let line: Buffer
  try {
    line = readFileSync('/proc/self/cmdline')
  } catch {
    // Not Linux, or /proc is unavailable.
    return undefined
  }
  // Arguments are NUL-terminated, and latin-1 preserves every byte.
  const words = line.toString('latin1').split('\0').slice(0, -1)
  return words.map((word) => Buffer.from(word, 'latin1'))
}

function rejection(sentence: string, base64: string): CliError {
  return new CliError(EXIT.usage, 'INVALID_ARGUMENT', sentence, [
    `flotilla get --key-base64 ${base64}    for a key`,
    'flotilla put KEY - < FILE    for a value',
  ])
}

/** Builds the CLI equivalent of an action, quoted for a POSIX shell. Adds the endpoint unless it is the default. */
import { base64Text, utf8Bytes, utf8Text, visible } from '../kv/keys.ts'

const DEFAULT_ENDPOINT = 'http://127.0.0.1:8080'
const SEPARATOR = '--'

/** `input` is a file to redirect to standard input. */
export function commandLine(args: readonly string[], endpoint: string, input?: string): string {
  const options = endpoint === DEFAULT_ENDPOINT ? [] : ['-e', endpoint]
  // Options must precede the separator.
  const end = args.includes(SEPARATOR) ? args.indexOf(SEPARATOR) : args.length
  const all = [...args.slice(0, end), ...options, ...args.slice(end)]
  const line = ['flotilla', ...all].map(quoted).join(' ')
  return input === undefined ? line : `${line} < ${quoted(input)}`
}

/** Passes `text` to a command's standard input. */
export function piped(text: string, line: string): string {
  return `printf %s ${quoted(text)} | ${line}`
}

/** Prepends `--` if an argument starts with a dash. A lone dash means standard input. */
export function separated(args: readonly string[]): string[] {
  return args.some((word) => word.startsWith('-') && word !== '-') ? [SEPARATOR, ...args] : [...args]
}

/** The fallback for actions without a CLI command. */
export function curlLine(method: string, url: string, args: readonly string[] = []): string {
  return ['curl', '-X', method, url, ...args].map(quoted).join(' ')
}

/** Formats a key as an argument, using base64 unless it is printable text. */
export function keyArgument(key: Uint8Array): { readonly word: string; readonly flags: readonly string[] } {
  const text = utf8Text(key)
  if (text === undefined || visible(text) !== text) return { word: base64Text(key), flags: ['--key-base64'] }
  return { word: text, flags: [] }
}

function quoted(word: string): string {
  return /^[A-Za-z0-9_@%+=:,./-]+$/.test(word) ? word : `'${Array.from(word, withinQuotes).join('')}'`
}

/** An invisible character is spelled out, so that the line reads as it runs. A substitution would drop a newline. */
function withinQuotes(character: string): string {
  if (character === "'") return "'\\''"
  if (character === '\n' || visible(character) === character) return character
  const bytes = Array.from(utf8Bytes(character), (byte) => `\\${byte.toString(8).padStart(3, '0')}`)
  return `'"$(printf '${bytes.join('')}')"'`
}

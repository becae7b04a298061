/** Builds the CLI equivalent of an action, quoted for a POSIX shell. Adds the endpoint unless it is the default. */
import { base64Text, keyText, utf8Bytes, utf8Text, visible } from '../kv/keys.ts'

const DEFAULT_ENDPOINT = 'http://127.0.0.1:8080'
const SEPARATOR = '--'
const ARGUMENT_CHARS_MAX = 200
const PIPED_BYTES_MAX = 2_048

/** `input` is a file to redirect to standard input. */
export function commandLine(args: readonly string[], endpoint: string, input?: string): string {
  const options = endpoint === DEFAULT_ENDPOINT ? [] : ['-e', endpoint]
  // Options must precede the separator.
  const end = args.includes(SEPARATOR) ? args.indexOf(SEPARATOR) : args.length
  const all = [...args.slice(0, end), ...options, ...args.slice(end)]
  const line = ['flotilla', ...all].map(quoted).join(' ')
  return input === undefined ? line : `${line} < ${quoted(input)}`
}

/** Passes exactly these bytes to a command's standard input. Returns undefined if they are too many to display. */
export function piped(bytes: Uint8Array, line: string): string | undefined {
  if (bytes.length > PIPED_BYTES_MAX) return undefined
  const text = utf8Text(bytes)
  const format = text === undefined ? octal(bytes) : Array.from(text, withinFormat).join('')
  // A leading dash would be an option.
  return `printf ${quoted(format.replace(/^-/, '\\055'))} | ${line}`
}

/** Returns undefined unless an argument can show the bytes as they are. */
export function argumentOf(bytes: Uint8Array): string | undefined {
  const text = utf8Text(bytes)
  const isPlain = text !== undefined && text !== '-' && text.length <= ARGUMENT_CHARS_MAX && keyText(bytes) === text
  return isPlain ? text : undefined
}

/** Prepends `--` if an argument starts with a dash. A lone dash means standard input. */
export function separated(args: readonly string[]): string[] {
  return args.some((word) => word.startsWith('-') && word !== '-') ? [SEPARATOR, ...args] : [...args]
}

/** The fallback for actions without a CLI command. Like the CLI, it takes its token from the environment. */
export function curlLine(method: string, url: string, hasToken: boolean, json?: Uint8Array): string | undefined {
  const argument = json && argumentOf(json)
  const body = json === undefined ? [] : ['--json', argument ?? '@-']
  const words = ['curl', '--fail-with-body', '-X', method, url, ...body].map(quoted)
  const line = [...words, ...(hasToken ? ['-H "Authorization: Bearer $FLOTILLA_TOKEN"'] : [])].join(' ')
  return json === undefined || argument !== undefined ? line : piped(json, line)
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
  return `'"$(printf '${octal(utf8Bytes(character))}')"'`
}

function withinFormat(character: string): string {
  if (character === '%' || character === '\\') return character.repeat(2)
  if (character === '\n') return '\\n'
  return visible(character) === character ? character : octal(utf8Bytes(character))
}

function octal(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('')
}

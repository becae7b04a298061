/** The destination and the human-readable format that log messages and events share. */
import { type LogLevel, writeOrDrop } from '../base/index.ts'

/** A destination for log lines, such as `process.stderr`. */
export interface LineStream {
  readonly isTTY?: boolean
  write(text: string): unknown
}

/**
 * Drops the lines that a closed or stalled standard error cannot take. For a terminal, it escapes the control characters
 * that JSON does not.
 */
export const standardError: LineStream = {
  get isTTY() {
    return process.stderr.isTTY
  },
  write: (text) => writeOrDrop(process.stderr, process.stderr.isTTY ? text.replace(/[\u007f-\u009f]/g, oneLine) : text),
}

export const LEVEL_COLOUR: Readonly<Record<LogLevel, string>> = {
  debug: '\u001b[2m',
  info: '\u001b[36m',
  warn: '\u001b[33m',
  error: '\u001b[31m',
}

/** Formats the time, level, store, message and fields as one line. */
export function prettyLine(
  isoTime: string,
  colour: string | undefined,
  level: LogLevel,
  store: string,
  message: string,
  fields: Record<string, unknown> | undefined,
): string {
  const name = colour === undefined ? level.padEnd(5) : `${colour}${level.padEnd(5)}\u001b[0m`
  return `${isoTime.slice(11)} ${name} ${store} ${oneLine(message)}${fieldsToText(fields)}\n`
}

function fieldsToText(fields: Record<string, unknown> | undefined): string {
  if (fields === undefined) return ''
  let text = ''
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined) text += ` ${name}=${oneLine(typeof value === 'string' ? value : JSON.stringify(value))}`
  }
  return text
}

/** Escapes control characters, to prevent log injection and terminal escape sequences. */
function oneLine(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what is looked for
  return text.replace(/[\u0000-\u001f\u007f-\u009f\u2028\u2029]/g, (character) =>
    // JSON escapes only the characters below the space.
    character < ' '
      ? JSON.stringify(character).slice(1, -1)
      : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

import pino from 'pino'
import { type Logger, type LogLevel, writeOrDrop } from '../base/index.ts'
import { LEVEL_RANK } from './levels.ts'

/** The process logger writes JSON or human-readable lines to standard error, leaving standard output for data. */
export type LogFormat = 'json' | 'pretty'

export interface LogOptions {
  readonly level: LogLevel
  readonly format: LogFormat
  /** The store id included in every line. */
  readonly store: string
  /** An application's logger, which replaces standard error. */
  readonly destination?: Logger | undefined
}

/** A destination for log lines, such as `process.stderr`. */
export interface LineStream {
  readonly isTTY?: boolean
  write(text: string): unknown
}

/** Drops the lines that a closed or stalled standard error cannot take. */
export const standardError: LineStream = {
  get isTTY() {
    return process.stderr.isTTY
  },
  write: (text) => writeOrDrop(process.stderr, text),
}

export const LEVEL_COLOUR: Readonly<Record<LogLevel, string>> = {
  debug: '\u001b[2m',
  info: '\u001b[36m',
  warn: '\u001b[33m',
  error: '\u001b[31m',
}

/** A logger that can be reconfigured at run time. */
export interface AdjustableLogger extends Logger {
  adjust(level: LogLevel, format: LogFormat): void
}

export function createLogger(options: LogOptions): AdjustableLogger {
  let lines = linesOf(options)
  return {
    log: (level, message, fields) => lines.log(level, message, fields),
    adjust(level, format) {
      lines = linesOf({ ...options, level, format })
    },
  }
}

function linesOf(options: LogOptions): Logger {
  if (options.destination !== undefined) return forwardingLogger(options.destination, options.level)
  return options.format === 'json' ? jsonLogger(options) : prettyLogger(options)
}

function forwardingLogger(destination: Logger, lowest: LogLevel): Logger {
  return {
    log(level, message, fields): void {
      try {
        if (LEVEL_RANK[level] >= LEVEL_RANK[lowest]) destination.log(level, message, fields)
      } catch {
        // A failing logger must not stop the store, and there is nowhere else to report the failure.
      }
    },
  }
}

function jsonLogger(options: LogOptions): Logger {
  // Write to the stream instead of the descriptor, so that a dead reader cannot block the process from exiting.
  const lines = pino(
    { level: options.level, base: { store: options.store }, timestamp: pino.stdTimeFunctions.isoTime },
    standardError,
  )
  return {
    log(level, message, fields): void {
      lines[level](fields ?? {}, message)
    },
  }
}

function prettyLogger(options: LogOptions): Logger {
  const lowest = LEVEL_RANK[options.level]
  const coloured = standardError.isTTY === true && process.env.NO_COLOR === undefined
  return {
    log(level, message, fields): void {
      if (LEVEL_RANK[level] < lowest) return
      const colour = coloured ? LEVEL_COLOUR[level] : undefined
      standardError.write(prettyLine(new Date().toISOString(), colour, level, options.store, message, fields))
    },
  }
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
    JSON.stringify(character).slice(1, -1),
  )
}

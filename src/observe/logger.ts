import pino from 'pino'
import type { Logger, LogLevel } from '../base/index.ts'
import { LEVEL_RANK } from './levels.ts'
import { LEVEL_COLOUR, prettyLine, standardError } from './log-lines.ts'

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

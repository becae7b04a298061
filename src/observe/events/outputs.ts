/** Event outputs for terminals, log collectors and callbacks. */
import { configure } from 'safe-stable-stringify'
import type { LogLevel } from '../../base/index.ts'
import { LEVEL_COLOUR, type LineStream, prettyLine, standardError } from '../log-lines.ts'
import type { Event, EventOutput } from './event.ts'

const PINO_LEVELS: Readonly<Record<LogLevel, number>> = { debug: 20, info: 30, warn: 40, error: 50 }

/**
 * Writes one human-readable line per event.
 *
 * @example
 * bus.add({ output: consoleOutput(process.stdout) })
 */
export function consoleOutput(stream: LineStream = standardError): EventOutput {
  const coloured = stream.isTTY === true && process.env.NO_COLOR === undefined
  return {
    name: 'console',
    write(events): void {
      let text = ''
      for (const event of events) {
        const { id: _id, ts, level, type, store, data, ...where } = event
        text += prettyLine(ts, coloured ? LEVEL_COLOUR[level] : undefined, level, store, type, { ...where, ...data })
      }
      stream.write(text)
    },
  }
}

/**
 * Writes one JSON object per line in `pino` format: `time`, a numeric `level`, and the event type as `msg`.
 *
 * @example
 * bus.add({ output: jsonOutput(), level: 'debug' })
 */
export function jsonOutput(stream: LineStream = standardError): EventOutput {
  // Writes big integers and cycles as pino does. Importing pino would slow every application's start.
  const stringify = configure({ deterministic: false, circularValue: '[Circular]' })
  return {
    name: 'json',
    write(events): void {
      for (const { level, type, ts, ...rest } of events)
        stream.write(`${stringify({ level: PINO_LEVELS[level], time: ts, ...rest, msg: type })}\n`)
    },
  }
}

/**
 * Calls a function for each event.
 *
 * @example
 * bus.add({ output: callbackOutput('audit', (event) => console.log(event.type)) })
 */
export function callbackOutput(name: string, take: (event: Event) => void): EventOutput {
  return {
    name,
    write(events): void {
      for (const event of events) take(event)
    },
  }
}

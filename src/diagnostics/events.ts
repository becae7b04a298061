/** The event bus of a server process, with its log output and history. */
import path from 'node:path'
import {
  alignedDelayMs,
  type Clock,
  EVENT_CATALOGUE,
  type EventSink,
  type Logger,
  type LogLevel,
  type Timer,
} from '../base/index.ts'
import type { Config } from '../config/index.ts'
import type { EventsPort } from '../gateway/index.ts'
import {
  consoleOutput,
  type Event,
  EventBus,
  EventHistory,
  type EventOutput,
  jsonOutput,
  type LogFormat,
  passes,
} from '../observe/index.ts'
import { systemClock } from '../system/index.ts'

export interface ProcessEvents {
  readonly bus: EventBus
  /** Returns undefined until `keepHistory` has completed. */
  history(): EventHistory | undefined
  /**
   * Opens the history and writes the events buffered so far. Call it after locking the data directory, or pass
   * undefined to keep the history in memory.
   */
  keepHistory(dir: string | undefined): Promise<void>
  /** Sets the log level, the log format and the minimum level of the history. */
  adjust(level: LogLevel, format: LogFormat, historyLevel: LogLevel): void
  close(): Promise<void>
}

const HISTORY_FOLDER = 'events'

export function openProcessEvents(
  store: string,
  level: LogLevel,
  format: LogFormat,
  host?: { readonly logger: Logger | undefined; readonly events: EventBus | undefined },
): ProcessEvents {
  let lines = linesOf(format, host?.logger)
  const output: EventOutput = { name: 'console', write: (events) => lines.write(events) }
  const parent = host?.events?.of(store)
  const bus = new EventBus({ store, clock: systemClock, outputs: [{ output, level }], parent })
  let history: EventHistory | undefined
  const { promise: started, resolve: settle } = Promise.withResolvers<void>()
  const memory: EventOutput = {
    name: 'history',
    write: (events: readonly Event[]) =>
      history === undefined ? started.then(() => history?.write(events)) : history.write(events),
    close: () => history?.close(),
  }
  bus.add({ level: 'debug', output: memory })
  return {
    bus,
    history: () => history,
    async keepHistory(dir) {
      const directory = dir === undefined ? undefined : path.join(dir, HISTORY_FOLDER)
      history = await EventHistory.open({ directory, wallMs: () => systemClock.wallMs() })
      settle()
    },
    adjust(level, format, historyLevel) {
      lines = linesOf(format, host?.logger)
      bus.setLevel(output, level)
      bus.setLevel(memory, historyLevel)
    },
    async close() {
      settle()
      await bus.close()
    },
  }
}

function linesOf(format: LogFormat, logger: Logger | undefined): EventOutput {
  if (logger === undefined) return format === 'json' ? jsonOutput() : consoleOutput()
  return {
    name: 'logger',
    write(events): void {
      for (const { level, type, data, ...fields } of events) logger.log(level, type, { ...fields, ...data })
    },
  }
}

/** Adapts the bus and its history for the gateway. */
export function eventsPort({ bus, history }: ProcessEvents): EventsPort {
  return {
    types: Object.keys(EVENT_CATALOGUE),
    async query(filter, limit) {
      await bus.flush()
      return (await history()?.query(filter, limit)) ?? []
    },
    follow(filter, take) {
      const write = (events: readonly Event[]): void => {
        const passing = events.filter((event) => passes(event, filter))
        if (passing.length > 0) take(passing)
      }
      const { types } = filter
      return bus.add({
        output: { name: 'stream', write },
        level: filter.level ?? 'debug',
        ...(types === undefined ? {} : { types }),
      })
    },
  }
}

/** Resolves the `auto` log format according to whether standard error is a terminal. */
export function logFormat({ observability }: Config): LogFormat {
  const { format } = observability.log
  return format === 'auto' ? (process.stderr.isTTY ? 'pretty' : 'json') : format
}

const POLL_MS = 1_000

/** Polls readiness every second, and emits an event when it changes. */
export class ReadinessEvents {
  readonly #events: EventSink
  readonly #clock: Clock
  readonly #notReady: () => readonly string[]
  #isReady = false
  #timer: Timer | undefined

  constructor(events: EventSink, clock: Clock, notReady: () => readonly string[]) {
    this.#events = events
    this.#clock = clock
    this.#notReady = notReady
    this.#poll()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #poll(): void {
    const [reason] = this.#notReady()
    if (this.#isReady !== (reason === undefined)) {
      this.#isReady = reason === undefined
      if (reason === undefined) this.#events.emit({ type: 'node_ready' })
      else this.#events.emit({ type: 'node_not_ready', data: { reason } })
    }
    this.#timer = this.#clock.after(alignedDelayMs(this.#clock, POLL_MS), () => this.#poll())
  }
}

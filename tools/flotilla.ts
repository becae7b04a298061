#!/usr/bin/env node
/** The CLI entry point. Connects `program.ts` to the real streams, clock and signals, and exits with its exit code. */
import './thread-pool.ts'
import path from 'node:path'
import { performance } from 'node:perf_hooks'
import { Writable } from 'node:stream'
import { type Clock, writeOrDrop } from '../src/base/index.ts'
import { type Context, lostArgument, type Signal } from './cli/index.ts'
import { reportError, runProgram } from './program.ts'

const SIGNAL_EXIT_CODES = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 } as const
const KEEP_ALIVE_INTERVAL_MS = 60_000
/** How long a server that is exiting waits for the readers of its output. */
const FLUSH_MS_MAX = 2_000

const clock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs)
    timer.unref()
    return { cancel: () => clearTimeout(timer) }
  },
  soon: (run) => setImmediate(run),
}

let onSignal = (signal: Signal): void => process.exit(SIGNAL_EXIT_CODES[signal])
for (const signal of Object.keys(SIGNAL_EXIT_CODES) as Signal[]) process.on(signal, () => onSignal(signal))
// If the parent that holds the IPC channel dies, do not linger as an orphan; a store recovers as after a crash. Use
// SIGKILL because exit hooks flush the log, which can block forever on a pipe without a reader.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))

let outlivesReaders = false
// The writer receives the error through its callback. Exiting here would hide the command's own exit code.
process.stdout.on('error', () => {})
// Ignore errors on stderr: a store must keep running if its log collector dies.
process.stderr.on('error', () => {})
/** Completes each write at once, so that a stalled collector delays no start, reload or fatal exit. */
const serverLog = new Writable({
  write(chunk, _encoding, done) {
    writeOrDrop(process.stderr, chunk)
    done()
  },
})

const script = process.argv[1] ?? 'flotilla'
const isInstalled = path.basename(script) === 'flotilla'
const context: Context = {
  env: process.env,
  stdin: process.stdin,
  stdout: process.stdout,
  get stderr() {
    return outlivesReaders && !process.stderr.isTTY ? serverLog : process.stderr
  },
  clock,
  self: {
    argv: [process.execPath, ...process.execArgv, script],
    command: isInstalled
      ? 'flotilla'
      : ['node', ...process.execArgv, path.relative(process.cwd(), script) || script].join(' '),
  },
  onSignal: (handler) => {
    onSignal = handler
  },
  outliveReaders: () => {
    outlivesReaders = true
  },
  exit: (exitCode) => process.exit(exitCode),
}

// The clock's timers are unreferenced, so Node would otherwise exit while a command waits only for a timer.
const keepAlive = setInterval(() => {}, KEEP_ALIVE_INTERVAL_MS)
const words = process.argv.slice(2)
const lost = lostArgument(words)
const exitCode = lost === undefined ? await runProgram(words, context) : await reportError(lost, context)
clearInterval(keepAlive)
if (outlivesReaders) setTimeout(() => process.exit(exitCode), FLUSH_MS_MAX)
// Flush both streams, because `process.exit` discards buffered pipe output.
await new Promise<void>((resolve) => process.stdout.write('', () => resolve()))
await new Promise<void>((resolve) => process.stderr.write('', () => resolve()))
process.exit(exitCode)

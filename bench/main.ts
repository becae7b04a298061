/** The entry point of `npm run bench` and `flotilla bench`. */
import { randomInt } from 'node:crypto'
import { NPM_COMMAND, runProgram } from './program.ts'
import { systemClock } from './system-clock.ts'
import { Terminal } from './terminal.ts'

const SIGNAL_EXIT_CODES = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 } as const
const RUN_ID_MIN = 1_000_000
const KEEP_ALIVE_INTERVAL_MS = 60_000

const terminal = new Terminal(process.stdin, process.stderr, systemClock)
process.on('exit', () => terminal.clearProgress())

for (const [signal, exitCode] of Object.entries(SIGNAL_EXIT_CODES)) {
  // Exit hooks kill the child processes and remove their data.
  process.on(signal, () => process.exit(exitCode))
}

// Exit if the parent process dies. The IPC channel must not keep this process alive.
process.on('disconnect', () => process.exit(SIGNAL_EXIT_CODES.SIGHUP))
process.channel?.unref()

// Clock timers do not keep the process alive, and nothing else does between two systems.
const keepAlive = setInterval(() => {}, KEEP_ALIVE_INTERVAL_MS)
process.exitCode = await runProgram(process.argv.slice(2), {
  clock: systemClock,
  command: process.env.FLOTILLA_BENCH_COMMAND ?? NPM_COMMAND,
  endpoints: process.env.FLOTILLA_ENDPOINT || undefined,
  runId: randomInt(RUN_ID_MIN, 2 ** 32),
  terminal,
  print: (line) => console.log(line),
  printError: (line) => console.error(line),
})
clearInterval(keepAlive)

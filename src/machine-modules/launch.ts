/** The command line and environment of the machine process. */
import type { ChildProcess } from 'node:child_process'
import { accessSync, constants, existsSync } from 'node:fs'
import { parse, resolve } from 'node:path'
import { invalidArgument } from '../client/index.ts'
import { BUILD_ID, requireOwnFiles } from '../installation/index.ts'
import type { ProcessData } from './messages.ts'

const HEAP_MIB_MIN = 128
/** Fixed, because newer versions of Node would choose a young generation that uses most of `OVERHEAD_MIB`. */
const SEMI_SPACE_MIB = 16
/** Allows for Node itself, the young generation, and buffers that await collection. */
const OVERHEAD_MIB = 256
/** The flags that affect how modules load. Others, such as `--eval` and `--inspect-brk`, could prevent the start. */
const LOADER_FLAG = /^(-r$|-C$|--(require|import|loader|conditions|preserve-symlinks|(no-)?experimental-))/
/** The flags that configure cryptography, locales and the engine for a whole process. They are always passed on. */
const PROCESS_FLAG =
  /^--(openssl-|use-\w+-ca|(enable|force)-fips|tls-|secure-heap|icu-data-dir|zero-fill-|harmony|expose[-_]gc|disable-proto|disallow-code-)/

export type Launcher = () => ChildProcess

/** Throws INVALID_ARGUMENT if the package has been bundled. The launcher throws if another build is installed. */
export function createLauncher(modules: readonly string[], heapBytes: number, inheritsPreloads: boolean): Launcher {
  const entry = entryPoint()
  const heapMib = Math.max(HEAP_MIB_MIN, Math.ceil(heapBytes / 2 ** 20))
  const paths = modules.map((path) => resolve(path))
  const data: ProcessData = { build: BUILD_ID, paths, residentMibMax: heapMib + OVERHEAD_MIB }
  const options = process.env.NODE_OPTIONS?.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/g) ?? []
  const NODE_OPTIONS = (inheritsPreloads ? options : selectFlags(options, PROCESS_FLAG)).join(' ')
  const env = { ...process.env, NODE_OPTIONS }
  const execArgv = [
    ...selectFlags(process.execArgv, PROCESS_FLAG),
    ...(inheritsPreloads ? selectFlags(process.execArgv, LOADER_FLAG) : []),
    `--max-old-space-size=${heapMib}`,
    `--max-semi-space-size=${SEMI_SPACE_MIB}`,
  ]
  // A bundler that recognises the call of `fork` fails on its computed path.
  const { fork } = process.getBuiltinModule('node:child_process')
  return () => {
    requireOwnFiles()
    return fork(entry, [JSON.stringify(data)], {
      cwd: workingDirectory(),
      env,
      execArgv,
      // Inheriting the output would make the store's own descriptors blocking. `ipc` only signals the store's end.
      // The last two are `REPORT_FD` and `CHANNEL_FD`.
      stdio: ['ignore', 'pipe', 'pipe', 'ipc', 'pipe', 'overlapped'],
      // Keeps a terminal's signals away. On Windows, only an attached child ends with its parent.
      detached: process.platform !== 'win32',
    })
  }
}

/** Node cannot start a worker in a deleted directory. Entering it by name also finds one that has been recreated. */
function workingDirectory(): string {
  try {
    const directory = process.cwd()
    accessSync(directory, constants.X_OK)
    return directory
  } catch {
    return parse(process.execPath).root
  }
}

function entryPoint(): URL {
  // A CommonJS bundle has no module URL.
  if (/\/launch\.[jt]s\b/.test(import.meta.url ?? '')) {
    const entry = new URL(import.meta.url.endsWith('.ts') ? './machine-main.ts' : './machine-main.js', import.meta.url)
    if (existsSync(entry)) return entry
  }
  throw invalidArgument(
    'machines: the worker script is missing. If the application is bundled, mark flotilla as external ' +
      '(esbuild: --external:flotilla), or pass machine definitions instead of module paths',
  )
}

function selectFlags(words: readonly string[], pattern: RegExp): string[] {
  let isKept = false
  return words.filter((word) => {
    // Any other word is the value of the preceding flag.
    if (word.startsWith('-')) isKept = pattern.test(word)
    return isKept
  })
}

/**
 * The shell's read-eval loop: reads a line, expands aliases, and runs the command with the shell's global options.
 * Piped input is handled in the same way, without a prompt or history.
 */
import { createWriteStream } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import path from 'node:path'
import { createInterface, type Interface } from 'node:readline'
import { Writable } from 'node:stream'
import { PRIVATE_FILE } from '../../src/base/index.ts'
import { makePrivate, writePrivateFile } from '../../src/storage/files/index.ts'
import { CliError, type Context, EXIT, formatTable, printable, type Signal, wrapFor, write } from '../cli/index.ts'
import type { CommandNode } from '../completion/index.ts'
import { type Dialect, expandAlias, isKnown, suggestionInput } from './dialect.ts'

const HISTORY_LINES_MAX = 1_000

export interface ShellOptions {
  readonly context: Context
  readonly dialect: Dialect
  readonly tree: CommandNode
  /** Global options, such as the endpoint and output format, prepended to every command. */
  readonly globalWords: readonly string[]
  readonly runProgram: (words: readonly string[], context: Context) => Promise<number>
}

/** Commands that take over the terminal or the process, and so cannot run inside a shell. */
const UNSUPPORTED_COMMANDS: ReadonlySet<string> = new Set(['shell', 'manager', 'demo', 'start', 'gateway', 'top'])

/** Commands that the shell handles itself. */
const BUILTINS = ['help', 'exit', 'quit'] as const

/**
 * Tab completion for the interactive shells, from the CLI commands and the shell's aliases.
 *
 * A readline completer: returns the candidates for the last word, and that word.
 */
export function completeLine(root: CommandNode, dialect: Dialect, line: string): [string[], string] {
  const words = line.trimStart().split(/\s+/)
  const partial = words.pop() ?? ''
  const candidates = [...aliasWords(dialect, words), ...commandWords(root, words, partial)]
  const own = words.length === 0 ? BUILTINS : []
  const fitting = [...new Set([...candidates, ...own])].filter((word) => word.startsWith(partial)).sort()
  // Append a space so that the user can type the next word immediately.
  return [fitting.map((word) => `${word} `), partial]
}

function aliasWords({ aliases }: Dialect, before: readonly string[]): readonly string[] {
  return aliases.flatMap((alias) => {
    const next = alias.words[before.length]
    return next !== undefined && before.every((word, position) => alias.words[position] === word) ? [next] : []
  })
}

function commandWords(root: CommandNode, before: readonly string[], partial: string): readonly string[] {
  let node = root
  for (const word of before) {
    const child = node.children.find(({ path }) => path.at(-1) === word)
    if (child === undefined) continue
    node = child
  }
  const option = node.options.find(({ words }) => words.includes(before.at(-1) ?? ''))
  if (option?.takesValue === true) return option.values
  if (partial.startsWith('-')) return node.options.flatMap(({ words }) => words)
  return [...node.children.flatMap(({ path }) => path.slice(-1)), ...node.values]
}

/** Returns undefined if FLOTILLA_HISTORY is empty, which disables saving. */
function historyPath(env: Context['env']): string | undefined {
  const { FLOTILLA_HISTORY: chosen } = env
  if (chosen === '') return undefined
  return chosen ?? path.join(homedir(), '.flotilla_history')
}

export async function readHistory(file: string | undefined): Promise<string[]> {
  if (file === undefined) return []
  try {
    const lines = (await readFile(file, 'utf8')).split('\n').filter((line) => line !== '')
    return lines.slice(-HISTORY_LINES_MAX).reverse()
  } catch (error) {
    if (error instanceof Error && 'code' in error) return []
    throw error
  }
}

/**
 * Persists shell history in a file that only its owner can read. Lines with `--token` are not saved.
 *
 * `history` is newest first, as in readline. I/O errors are ignored, because history is optional.
 */
export async function writeHistory(file: string | undefined, history: readonly string[]): Promise<void> {
  if (file === undefined) return
  const lines = history.slice(0, HISTORY_LINES_MAX).filter((line) => !/--token\b/.test(line))
  try {
    await writePrivateFile(file, `${[...lines].reverse().join('\n')}\n`)
  } catch (error) {
    if (!(error instanceof Error && 'code' in error)) throw error
  }
}

/** Runs until `exit` or the end of input. Returns the exit code of the last failed command, or 0. */
export async function runShell(options: ShellOptions): Promise<number> {
  const { context, dialect, tree } = options
  const isTerminal = context.stdin.isTTY === true && context.stdout.isTTY === true
  const historyFile = isTerminal ? historyPath(context.env) : undefined
  const lines = createInterface({
    input: context.stdin,
    ...(isTerminal ? { output: context.stdout } : {}),
    terminal: isTerminal,
    completer: (line: string) => completeLine(tree, dialect, line),
    history: await readHistory(historyFile),
    historySize: HISTORY_LINES_MAX,
    removeHistoryDuplicates: true,
    prompt: dialect.prompt,
  })
  let history: readonly string[] = []
  lines.on('history', (all) => {
    history = [...all]
  })
  if (isTerminal) await write(context.stdout, `${dialect.title}; type help for commands, or exit to quit\n`)
  const exitCode = await new Shell(options, lines, isTerminal).run()
  if (history.length > 0) await writeHistory(historyFile, history)
  return exitCode
}

interface Gate {
  readonly stream: Context['stdout']
  readonly shut: () => void
}

/** An output stream that can be cut off. After an interruption, the command's writes fail instead of being printed. */
function gateBefore(target: Context['stdout']): Gate {
  let isShut = false
  const stream = new Writable({
    write(chunk: Buffer, _encoding, done) {
      if (isShut) done(new CliError(EXIT.interrupted, 'ABORTED', 'interrupted'))
      else target.write(chunk, done)
    },
  })
  // The writer receives the error through its callback.
  stream.on('error', () => {})
  return {
    stream: Object.assign(stream, { isTTY: target.isTTY === true }),
    shut: () => {
      isShut = true
    },
  }
}

type Split = { readonly ok: true; readonly words: readonly string[] } | { readonly ok: false; readonly reason: string }

/** Splits a line into arguments at whitespace, with shell-style quotes and backslash escapes. */
export function splitWords(line: string): Split {
  const words: string[] = []
  let word: string | undefined
  let quote: string | undefined
  for (let at = 0; at < line.length; at++) {
    const character = line.charAt(at)
    if (character === '\\' && quote !== "'") {
      if (++at === line.length) return { ok: false, reason: 'a line must not end with a backslash' }
      word = (word ?? '') + line.charAt(at)
    } else if (quote === undefined && (character === '"' || character === "'")) {
      quote = character
      word ??= ''
    } else if (character === quote) quote = undefined
    else if (quote === undefined && /\s/.test(character)) {
      if (word !== undefined) words.push(word)
      word = undefined
    } else word = (word ?? '') + character
  }
  if (quote !== undefined) return { ok: false, reason: `missing closing ${quote}` }
  if (word !== undefined) words.push(word)
  return { ok: true, words }
}

class Shell {
  readonly #options: ShellOptions
  readonly #lines: Interface
  readonly #isTerminal: boolean
  #exitCode: number = EXIT.ok
  /** Interrupts the running command. */
  #interrupt: (() => void) | undefined

  constructor(options: ShellOptions, lines: Interface, isTerminal: boolean) {
    this.#options = options
    this.#lines = lines
    this.#isTerminal = isTerminal
    lines.on('SIGINT', () => this.#onInterrupt())
    options.context.onSignal((signal) => this.#onSignal(signal))
  }

  async run(): Promise<number> {
    this.#prompt()
    for await (const line of this.#lines) {
      if (!(await this.#handleLine(line))) break
      this.#prompt()
    }
    this.#lines.close()
    return this.#exitCode
  }

  #prompt(): void {
    if (this.#isTerminal) this.#lines.prompt()
  }

  /** Returns false if the shell should exit. */
  async #handleLine(line: string): Promise<boolean> {
    const { context, dialect } = this.#options
    const split = splitWords(line)
    if (!split.ok) {
      this.#exitCode = EXIT.usage
      await write(context.stderr, `error: INVALID_ARGUMENT: ${split.reason}\n`)
      return true
    }
    const [first] = split.words
    if (first === undefined || first.startsWith('#')) return true
    if (first === 'exit' || first === 'quit') return false
    if (first === 'help' && split.words.length === 1) {
      await this.#help()
      return true
    }
    const commands = this.#options.tree.children.map(({ path }) => path[0] ?? '')
    if (!isKnown(dialect, split.words, [...commands, ...BUILTINS])) {
      this.#exitCode = EXIT.usage
      await this.#reportUnknownCommand(split.words, commands)
      return true
    }
    const { words, file } = expandAlias(dialect, split.words)
    if (UNSUPPORTED_COMMANDS.has(words[0] ?? '')) {
      this.#exitCode = EXIT.usage
      await write(context.stderr, `error: INVALID_ARGUMENT: ${words[0]} cannot run inside a shell\n`)
      return true
    }
    const exitCode = await this.#run(words, file)
    if (exitCode !== EXIT.ok) this.#exitCode = exitCode
    return true
  }

  async #reportUnknownCommand(words: readonly string[], commands: readonly string[]): Promise<void> {
    const { context, dialect } = this.#options
    const { typed, candidates } = suggestionInput(dialect, words, [...commands, ...BUILTINS])
    // Imported lazily, because loading the configuration schema takes longer than most commands.
    const { suggest } = await import('../../src/config/index.ts')
    const near = suggest(typed, candidates)
    const question = near === undefined ? '' : ` (Did you mean ${near}?)`
    const text = `error: INVALID_ARGUMENT: unknown command '${printable(typed)}'${question}\n  try: help\n`
    await write(context.stderr, text)
  }

  /** Runs one command. If it is interrupted, the shell stops waiting for it and discards its further output. */
  async #run(words: readonly string[], file: string | undefined): Promise<number> {
    const { context, globalWords, runProgram } = this.#options
    const target =
      file === undefined ? context.stdout : createWriteStream(file, { mode: PRIVATE_FILE }).once('open', makePrivate)
    const stdout = gateBefore(target)
    const stderr = gateBefore(context.stderr)
    let onSignal: ((signal: Signal) => void) | undefined
    const interrupted = new Promise<number>((resolve) => {
      this.#interrupt = () => {
        // A command with its own signal handler is allowed to stop gracefully.
        if (onSignal !== undefined) {
          onSignal('SIGINT')
          return
        }
        stdout.shut()
        stderr.shut()
        resolve(EXIT.interrupted)
      }
    })
    const inner: Context = {
      ...context,
      stdout: stdout.stream,
      stderr: stderr.stream,
      onSignal: (handler) => {
        onSignal = handler
      },
    }
    const exitCode = await Promise.race([runProgram([...globalWords, ...words], inner), interrupted])
    this.#interrupt = undefined
    if (file !== undefined) {
      await ended(target)
      await write(context.stderr, `written to ${file}\n`)
    }
    return exitCode
  }

  #onInterrupt(): void {
    if (this.#interrupt !== undefined) this.#interrupt()
    else {
      // Ctrl-C at the prompt clears the current line.
      this.#lines.write(null, { ctrl: true, name: 'e' })
      this.#lines.write(null, { ctrl: true, name: 'u' })
    }
  }

  #onSignal(signal: Signal): void {
    if (signal === 'SIGINT') this.#onInterrupt()
    else this.#lines.close()
  }

  async #help(): Promise<void> {
    const { context, dialect, tree } = this.#options
    const rows = dialect.aliases.map(({ words, rest, description }) => ({
      words: `${words.join(' ')} ${rest}`.trimEnd(),
      description,
    }))
    const table = formatTable(rows, [
      { name: 'words', value: (row) => row.words },
      { name: 'meaning', value: (row) => row.description },
    ])
    const commands = tree.children.map(({ path }) => path.join(' ')).filter((name) => !UNSUPPORTED_COMMANDS.has(name))
    await write(
      context.stdout,
      wrapFor(
        context.stdout,
        `${table}\n\nCLI commands: ${commands.join(', ')}\nShell commands: ${BUILTINS.join(', ')}. Use COMMAND --help for details.\n`,
      ),
    )
  }
}

function ended(stream: Writable): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.once('error', reject)
    stream.end(resolve)
  })
}

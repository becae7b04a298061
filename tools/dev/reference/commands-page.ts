/** Generates docs/reference/cli.md from the help text of every command. */
import { PassThrough } from 'node:stream'
import type { Command } from 'commander'
import type { Context } from '../../cli/index.ts'
import { allCommands, assembleProgram, runProgram } from '../../program.ts'
import { code, MADE, table } from './markdown.ts'

const COLUMNS = 110

const INTRODUCTION = `# Command line

Run the CLI as \`flotilla\` if the package is installed, or as \`node dist/tools/flotilla.js\` in a clone. It connects to
any gateway over HTTP.

- **Output** is a table on a terminal and JSON when piped, except that a piped \`get\` writes only the raw value. Choose a
  format with \`-o table|json|csv|ndjson|raw\`. \`NO_COLOR\` disables colours. A terminal receives control characters
  escaped in every format, including \`raw\`. Files and pipes receive the exact bytes.
- **Errors** go to standard error, with a [code](errors.md), a message and a suggested command.
- **Irreversible actions** ask for confirmation, and require \`-y\` in scripts. \`--dry-run\` previews a change.
- **\`--wait\`** waits for an operator to finish. Set a limit with, for example, \`--wait 5m\`.

| exit code | meaning |
|---|---|
| 0 | success, including \`del\` of a missing key |
| 1 | failure |
| 2 | invalid usage or configuration |
| 3 | not found |
| 4 | condition failed |
| 5 | unavailable or overloaded; a retry may succeed |
| 6 | the outcome of a write is unknown |
| 130 | interrupted |`

export async function commandsPage(): Promise<string> {
  const program = assembleProgram({ context: stubContext(), exitCode: 0, runProgram }, [])
  const commands = allCommands(program)
    .filter((command) => command.name() !== 'help')
    .map((command) => ({ name: nameOf(command), command }))
  const list = commands.map(({ name, command }) => [
    `[${code(name)}](#${name.replaceAll(' ', '-')})`,
    command.description(),
  ])
  const details = commands.map(({ name, command }) => `## ${name}\n\n\`\`\`text\n${helpOf(command)}\n\`\`\`\n`)
  return `${MADE}

${INTRODUCTION}

## Global options

\`\`\`text
${helpOf(program)}
\`\`\`

## All commands

${table(['command', 'description'], list)}

${details.join('\n')}`
}

function nameOf(command: Command): string {
  return command.parent === null ? command.name() : `${nameOf(command.parent)} ${command.name()}`
}

function helpOf(command: Command): string {
  let text = ''
  command
    .configureHelp({ showGlobalOptions: false })
    .configureOutput({ getOutHelpWidth: () => COLUMNS, writeOut: (part) => (text += part) })
    .outputHelp()
  return text.trimEnd()
}

/** A context without real I/O or timers, sufficient for rendering help. */
function stubContext(): Context {
  return {
    env: {},
    stdin: new PassThrough(),
    stdout: new PassThrough(),
    stderr: new PassThrough(),
    clock: { nowMs: () => 0, wallMs: () => 0, after: () => ({ cancel: () => {} }), soon: () => {} },
    self: { argv: [], command: 'flotilla' },
    onSignal: () => {},
    outliveReaders: () => {},
    exit: () => {},
  }
}

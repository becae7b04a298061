/** `docs/reference/cli.md`: the help of every command, as the program prints it. */
import { PassThrough } from 'node:stream'
import type { Command } from 'commander'
import type { Context } from '../../cli/index.ts'
import { allCommands, assembleProgram, runProgram } from '../../program.ts'
import { code, MADE, table } from './markdown.ts'

const COLUMNS = 110

const INTRODUCTION = `# Command line

The program is \`flotilla\` where the package is installed, and \`node dist/tools/flotilla.js\` in a clone. It speaks HTTP to any store.

- **Output:** a table on a terminal, JSON in a pipe; \`-o table|json|csv|ndjson|raw\` chooses. In a pipe \`get\` writes the raw bytes of the value and nothing else. \`NO_COLOR\` is honoured.
- **Errors** go to standard error: the code, one sentence, and the next command to try. [errors.md](errors.md) lists the codes.
- **What cannot be taken back** asks first; in a pipe it needs \`-y\`. \`--dry-run\` shows what would happen.
- **\`--wait\`** follows what was started to its end; \`--wait 30s\` for so long.

| exit code | meaning |
|---|---|
| 0 | ok; also \`del\` of a key that does not exist |
| 1 | failed |
| 2 | usage, or a bad configuration |
| 3 | not found |
| 4 | a condition does not hold |
| 5 | unavailable or overloaded: the same may succeed later |
| 6 | it is not known whether the write happened |
| 130 | interrupted |`

export async function commandsPage(): Promise<string> {
  const program = assembleProgram({ context: nowhere(), exitCode: 0, runProgram }, [])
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

## Options of every command

\`\`\`text
${helpOf(program)}
\`\`\`

## All commands

${table(['command', 'does'], list)}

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

/** A world in which nothing runs and nothing is read. */
function nowhere(): Context {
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

/** Registers `flotilla shell` (one store) and `flotilla manager` (the cluster). Both are implemented in tools/shell. */
import type { Command } from 'commander'
import { UsageError } from '../../cli/index.ts'
import { commandTree } from '../../completion/index.ts'
import { CLUSTER_DIALECT, type Dialect, runShell, storeDialect } from '../../shell/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

const NOTES =
  '\n\nUse Tab to complete and the arrow keys for history (saved in FLOTILLA_HISTORY, by default ~/.flotilla_history).\nOther flotilla commands also work. Piped input runs one command per line, and exits with the code of the last failure.'

export function addShell(parent: Command, registry: Registry): void {
  parent
    .command('shell')
    .description('open an interactive store shell: set, get, delete, all, status, log, help')
    .addHelpText(
      'after',
      `${examples('flotilla shell -e http://127.0.0.1:8081', 'flotilla shell < script.txt')}${NOTES}`,
    )
    .action(async (_flags: object, command: Command) => {
      let store = ''
      await withSession(registry, command, async (session) => {
        const { document } = await session.getJson<{ readonly store?: string }>('/version')
        store = document.store ?? ''
      })
      if (store === '') throw new UsageError('the endpoint must be a store')
      await open(parent, registry, command, storeDialect(store))
    })
}

export function addManager(parent: Command, registry: Registry): void {
  parent
    .command('manager')
    .description('open an interactive cluster shell: nodes, events, health, replication, latency, help')
    .addHelpText('after', `${examples('flotilla manager', 'echo "health check" | flotilla manager')}${NOTES}`)
    .action((_flags: object, command: Command) => open(parent, registry, command, CLUSTER_DIALECT))
}

async function open(parent: Command, registry: Registry, command: Command, dialect: Dialect): Promise<void> {
  const flags = command.optsWithGlobals<Record<string, string | undefined>>()
  // Derive the list from the program, so that new global options automatically apply inside the shell.
  const globalWords = parent.options.flatMap((option) => {
    const value = flags[option.attributeName()]
    return value === undefined || option.long === undefined ? [] : [`${option.long}=${value}`]
  })
  registry.exitCode = await runShell({
    context: registry.context,
    dialect,
    tree: commandTree(parent),
    globalWords,
    runProgram: registry.runProgram,
  })
}

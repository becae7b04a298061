/** `flotilla completion SHELL`: generates a completion script from the registered commands. */
import type { Command } from 'commander'
import { UsageError, write } from '../../cli/index.ts'
import { bashScript, type CommandNode, commandTree, fishScript, NAME_KINDS, zshScript } from '../../completion/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { namesOf } from './completion-names.ts'

const SCRIPTS: ReadonlyMap<string, (root: CommandNode) => string> = new Map([
  ['bash', bashScript],
  ['zsh', zshScript],
  ['fish', fishScript],
])

export function addCompletion(parent: Command, registry: Registry): void {
  parent
    .command('completion')
    .description('print a completion script for bash, zsh or fish')
    .argument('<shell>', 'bash, zsh or fish (the scripts use "names" to list candidates)')
    .argument('[kind]', `with names: ${NAME_KINDS.join(', ')}`)
    .addHelpText(
      'after',
      examples(
        'source <(flotilla completion bash)      now, or in ~/.bashrc',
        'flotilla completion zsh > ~/.zfunc/_flotilla',
        'flotilla completion fish > ~/.config/fish/completions/flotilla.fish',
      ),
    )
    .action(async (shell: string, kind: string | undefined, _flags: object, command: Command) => {
      if (shell === 'names') {
        await withSession(registry, command, async (session) => {
          const names = await namesOf(session, kind ?? '')
          await session.print({
            document: { names },
            items: names,
            columns: [{ name: 'name', value: (name) => name }],
            table: () => names.join('\n'),
            raw: names.map((name) => `${name}\n`).join(''),
          })
        })
        return
      }
      const script = SCRIPTS.get(shell)
      if (script === undefined) {
        throw new UsageError(`the shell must be bash, zsh or fish, but is ${JSON.stringify(shell)}`, shell, [
          ...SCRIPTS.keys(),
        ])
      }
      await write(registry.context.stdout, script(commandTree(parent)))
    })
}

/** `flotilla version`: prints the CLI's version without contacting a cluster. */
import type { Command } from 'commander'
import { RELEASE } from '../../src/base/index.ts'
import { type Column, outputFormat, printResult } from '../cli/index.ts'
import { examples, type Registry } from './registry.ts'

interface Version {
  readonly name: string
  readonly version: string
  readonly node: string
  readonly commit: string
}

const COLUMNS: readonly Column<Version>[] = [
  { name: 'name', value: (version) => version.name },
  { name: 'version', value: (version) => version.version },
  { name: 'node', value: (version) => version.node },
  { name: 'commit', value: (version) => version.commit },
]

export function addVersion(parent: Command, registry: Registry): void {
  parent
    .command('version')
    .description('print the version of this program')
    .addHelpText('after', examples('flotilla version', 'flotilla version -o raw                 print only the number'))
    .action(async (_flags: object, command: Command) => {
      const { COMMIT: commit } = await import('../../src/system/index.ts')
      const version: Version = { name: 'flotilla', version: RELEASE, node: process.version, commit }
      await printResult(registry.context, outputFormat(command.optsWithGlobals(), registry.context, 'json'), {
        document: version,
        items: [version],
        columns: COLUMNS,
        table: () => `${version.name} ${version.version} (Node ${version.node}, commit ${commit})`,
        raw: `${version.version}\n`,
      })
    })
}

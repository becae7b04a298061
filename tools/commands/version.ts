/** `flotilla version`: prints the CLI's version without contacting a cluster. */
import { createRequire } from 'node:module'
import type { Command } from 'commander'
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

/** The package self-reference resolves from both the source tree and the compiled tree. */
export function programVersion(): string {
  const { version } = createRequire(import.meta.url)('flotilla/package.json') as { readonly version: string }
  return version
}

export function addVersion(parent: Command, registry: Registry): void {
  parent
    .command('version')
    .description('print the version of this program')
    .addHelpText('after', examples('flotilla version', 'flotilla version -o raw                 print only the number'))
    .action(async (_flags: object, command: Command) => {
      const { COMMIT: commit } = await import('../../src/server/index.ts')
      const version: Version = { name: 'flotilla', version: programVersion(), node: process.version, commit }
      await printResult(registry.context, outputFormat(command.optsWithGlobals(), registry.context, 'json'), {
        document: version,
        items: [version],
        columns: COLUMNS,
        table: () => `${version.name} ${version.version} (Node ${version.node}, commit ${commit})`,
        raw: `${version.version}\n`,
      })
    })
}

/** `flotilla backup-cat FILE...`: prints backup files of any format as NDJSON, without a cluster or a manifest. */

import type { Command } from 'commander'
import { formatOfFile } from '../../backup/manifest.ts'
import { blocksAndGapsOf } from '../../backup/record-file.ts'
import { openStorage } from '../../backup/storage/open-storage.ts'
import { CliError, EXIT, writeOrEnd } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

export function addBackupCat(parent: Command, registry: Registry): void {
  parent
    .command('backup-cat')
    .description('print the records of backup files as NDJSON')
    .argument('<files...>', 'data files of a backup, as paths or s3:// URLs')
    .addHelpText('after', examples('flotilla backup-cat /var/backups/flotilla/20260131T030000Z/000001.chunks'))
    .action((files: readonly string[], _flags: unknown, command: Command) =>
      withSession(registry, command, async ({ context }) => {
        const corrupt = new Set<string>()
        for (const name of files) {
          const bytes = await (await openStorage(name, context)).read('.')
          if (bytes === undefined) throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${name} does not exist`)
          if (bytes.length === 0) corrupt.add(name)
          for await (const lines of blocksAndGapsOf(bytes, formatOfFile({ name }))) {
            if (lines === undefined) corrupt.add(name)
            else await writeOrEnd(context.stdout, `${lines.join('\n')}\n`)
          }
        }
        if (corrupt.size === 0) return
        const message = `only the readable records were printed; corrupt or not backup data: ${[...corrupt].join(', ')}`
        throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', message)
      }),
    )
}

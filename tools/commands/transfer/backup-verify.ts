/** `flotilla backup-verify DIR`: checks that every backup and restore point can be restored, without a cluster. */
import type { Command } from 'commander'
import { readCatalog } from '../../backup/catalog.ts'
import { CorruptBackup } from '../../backup/metadata-file.ts'
import { openStorage } from '../../backup/storage/open-storage.ts'
import { type Verification, verifyRepository } from '../../backup/verify-repository.ts'
import { type Column, shortBytes } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

const COLUMNS = (['ok', 'backups', 'points', 'files', 'bytes'] as const).map(
  (name): Column<Verification> => ({ name, value: (result) => result[name] }),
)

export function addBackupVerify(parent: Command, registry: Registry): void {
  parent
    .command('backup-verify')
    .description('read and check all backups and restore points')
    .argument('<dir>', 'a backup, or a directory or s3:// URL with backups')
    .addHelpText('after', examples('flotilla backup-verify s3://bucket/prod'))
    .action((location: string, _flags: unknown, command: Command) =>
      withSession(registry, command, async (session) => {
        const result = await verifyRepository(await readCatalog(await openStorage(location, session.context)))
        const { backups, points, files, bytes, problems, unrestorable } = result
        const summary = `checked ${backups} backups and ${points} restore points: ${files} files (${shortBytes(bytes)}) are intact`
        const text = [summary, ...problems].join('\n')
        await session.print({
          document: result,
          items: [result],
          columns: COLUMNS,
          table: () => text,
          raw: `${text}\n`,
        })
        if (result.ok) return
        const affected = `${unrestorable.length} backups or points cannot be restored, starting with ${unrestorable[0]}`
        throw new CorruptBackup(`${affected}: ${problems[0]}`)
      }),
    )
}

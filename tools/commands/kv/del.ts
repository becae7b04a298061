/** `flotilla del KEY`: deletes a key if it exists. */
import type { Command } from 'commander'
import { type Column, type JsonKey, jsonKey, keyArgument, keyPath } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { ifRevisionHeader } from './put.ts'

interface Deleted extends JsonKey {
  /** 1 if the key existed, otherwise 0. */
  readonly deleted: number
}

const COLUMNS: readonly Column<Deleted>[] = [
  { name: 'key', value: (deleted) => deleted.key },
  { name: 'keyEncoding', value: (deleted) => deleted.keyEncoding ?? 'utf8' },
  { name: 'deleted', value: (deleted) => deleted.deleted },
]

export function addDel(parent: Command, registry: Registry): void {
  parent
    .command('del')
    .description('delete a key if it exists')
    .argument('<key>', 'key to delete')
    .option('--if-revision <n>', 'delete only if the key has this revision')
    .option('--key-base64', 'decode the key from base64')
    .addHelpText(
      'after',
      examples(
        'flotilla del greeting',
        'flotilla del greeting --if-revision 7   exit code 4 if it has changed or is missing',
        'flotilla del greeting -o json           report whether it existed',
      ),
    )
    .action((text: string, flags: { keyBase64?: true; ifRevision?: string }, command: Command) => {
      const key = keyArgument(text, flags.keyBase64 === true)
      const headers = flags.ifRevision === undefined ? {} : ifRevisionHeader(flags.ifRevision)
      return withSession(registry, command, async (session) => {
        const response = await session.client.send({ method: 'DELETE', path: keyPath(key), headers })
        const deleted = { ...jsonKey(key), deleted: Number(response.headers['flotilla-deleted'] ?? 0) }
        await session.print({
          document: deleted,
          items: [deleted],
          columns: COLUMNS,
          table: () => (deleted.deleted > 0 ? 'deleted' : 'nothing to delete: the key did not exist'),
          raw: response.body,
        })
      })
    })
}

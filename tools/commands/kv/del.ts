/** `flotilla del KEY`: deletes a key if it exists. */
import type { Command } from 'commander'
import { bytesToLatin1 } from '../../../src/base/index.ts'
import { type Column, callData, type JsonKey, jsonKey, keyArgument } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { conditionOf } from './touch.ts'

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
      const operation = { kind: 'delete', key: bytesToLatin1(key), condition: conditionOf(flags.ifRevision) } as const
      return withSession(registry, command, async (session) => {
        const { result, raw } = await callData(session.client, (data, call) => data.delete(operation, call))
        const deleted = { ...jsonKey(key), deleted: Number(result) }
        await session.print({
          document: deleted,
          items: [deleted],
          columns: COLUMNS,
          table: () => (deleted.deleted > 0 ? 'deleted' : 'nothing to delete: the key did not exist'),
          raw,
        })
      })
    })
}

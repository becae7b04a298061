/** `flotilla get KEY`: prints a value. Piped output is exactly the stored bytes. */

import { isUtf8 } from 'node:buffer'
import type { Command } from 'commander'
import type { Key } from '../../../shard-map/index.ts'
import { bytesToLatin1, present } from '../../../src/base/index.ts'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import {
  callData,
  displayJsonKey,
  formatDetails,
  jsonKey,
  keyArgument,
  printable,
  type Session,
  write,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { entryColumns } from './entry-columns.ts'

export function addGet(parent: Command, registry: Registry): void {
  parent
    .command('get')
    .description('print the value of a key (raw bytes when piped)')
    .argument('<key>', 'key to read')
    .option('--key-base64', 'decode the key from base64')
    .addHelpText(
      'after',
      examples(
        'flotilla get greeting',
        'flotilla get photo > photo.jpg          save the raw bytes',
        'flotilla get greeting -o json           with revision and encoding',
        'flotilla get --key-base64 /wA=          read a binary key',
      ),
    )
    .action((key: string, flags: { keyBase64?: true }, command: Command) => {
      const name = bytesToLatin1(keyArgument(key, flags.keyBase64 === true))
      return withSession(registry, command, (session) => get(session, name), 'raw')
    })
}

async function get(session: Session, key: Key): Promise<void> {
  const { result } = await callData(session.client, (data, call) => data.getEntry(key, call))
  // The CLI's HTTP client rejects with KEY_NOT_FOUND if the key is missing.
  const { key: keyBytes, value, revision, expiresIn } = present(result, 'the entry')
  if (session.format === 'raw') return await write(session.context.stdout, value)
  const encoding = isUtf8(value) ? 'utf8' : 'base64'
  const entry: EntryDocument = {
    ...jsonKey(keyBytes),
    value: Buffer.from(value).toString(encoding),
    encoding,
    revision,
    ...(expiresIn === undefined ? {} : { expiresIn }),
  }
  await session.print({
    document: entry,
    items: [entry],
    columns: entryColumns(false),
    table: () =>
      formatDetails([
        ['key', displayJsonKey(entry)],
        ['value', printable(entry.value ?? '', entry.encoding)],
        ['revision', entry.revision],
        ...(entry.expiresIn === undefined ? [] : [['expires in', `${entry.expiresIn} s`] as const]),
      ]),
    raw: value,
  })
}

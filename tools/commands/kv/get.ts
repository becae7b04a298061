/** `flotilla get KEY`: prints a value. Piped output is exactly the stored bytes. */
import type { Command } from 'commander'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import { formatDetails, keyArgument, keyPath, parseResponse, printable, type Session, write } from '../../cli/index.ts'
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
      const path = keyPath(keyArgument(key, flags.keyBase64 === true))
      return withSession(registry, command, (session) => get(session, path), 'raw')
    })
}

async function get(session: Session, path: string): Promise<void> {
  const isRaw = session.format === 'raw'
  const headers = { Accept: isRaw ? 'application/octet-stream' : 'application/json' }
  const { body } = await session.client.send({ method: 'GET', path, headers })
  if (isRaw) {
    await write(session.context.stdout, body)
    return
  }
  const entry = parseResponse<EntryDocument>(body.toString('utf8'))
  await session.print({
    document: entry,
    items: [entry],
    columns: entryColumns(false),
    table: () =>
      formatDetails([
        ['key', printable(entry.key, entry.keyEncoding)],
        ['value', printable(entry.value ?? '', entry.encoding)],
        ['revision', entry.revision],
        ...(entry.expiresIn === undefined ? [] : [['expires in', `${entry.expiresIn} s`] as const]),
      ]),
    raw: body,
  })
}

/** Registers `flotilla collection`. The code of its commands is imported on use, because it includes `Collection`. */
import type { Command } from 'commander'
import { argumentBytes, EXIT, type Session, UsageError } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import type { IndexFlags } from './indexes.ts'

type Flags = { readonly keyBase64?: true }

function fullNameOf(text: string, { keyBase64 }: Flags): string {
  const name = Buffer.from(argumentBytes('the name', text, keyBase64 === true)).toString('latin1')
  if (name !== '' && !name.endsWith('/')) return name
  throw new UsageError('the name of a collection must not be empty or end with a slash')
}

/** Adds a command whose first argument names a collection. */
function named(
  parent: Command,
  action: string,
  description: string,
  usages: readonly string[],
  notes: string,
): Command {
  const lines = usages.map((usage) => `flotilla collection ${action} ${usage}`)
  return parent
    .command(action)
    .description(description)
    .argument('<name>', 'collection name, including any namespace')
    .option('--key-base64', 'decode the name from base64')
    .addHelpText('after', `${examples(...lines)}\n\n${notes}`)
}

export function addCollection(parent: Command, registry: Registry): void {
  const collection = parent
    .command('collection')
    .description('list collections, manage their indexes, and import or export their records')
    .addHelpText('after', examples('flotilla collection ls', 'flotilla collection check orders'))
  collection
    .command('ls')
    .description('list the collections with their indexes and totals')
    .argument('[prefix]', 'search only the keys with this prefix; required with a token that has prefixes')
    .option('--key-base64', 'decode the prefix from base64')
    .addHelpText(
      'after',
      `${examples('flotilla collection ls', 'flotilla collection ls tenant/7/')}\n\nIt scans the keys, except the records, entries and partitions of the collections that it finds.`,
    )
    .action(async (text: string | undefined, { keyBase64 }: Flags, command: Command) => {
      const prefix = argumentBytes('the prefix', text ?? '', keyBase64 === true)
      const { listCollections } = await import('./list.ts')
      await withSession(registry, command, (session) => listCollections(session, prefix))
    })
  const add = (action: 'check' | 'rebuild', description: string, notes: string): Command =>
    named(collection, action, description, ['orders', 'tenant/7/orders -o json'], notes).action(
      async (text: string, flags: Flags, command: Command) => {
        const name = fullNameOf(text, flags)
        const { maintain } = await import('./maintain.ts')
        await withSession(registry, command, async (session) => {
          if (!(await maintain(session, action, name))) registry.exitCode = EXIT.failed
        })
      },
    )
  add(
    'check',
    'compare the indexes and totals of a collection with its records; exit code 1 if they differ',
    'The check works under load, changes nothing, and needs only the role read. It also fails on duplicates of unique\nvalues, on records that cannot be indexed, and on indexes and totals that are not built. It covers all partitions;\nfor one, give its prefix without the final slash.',
  )
  add(
    'rebuild',
    'repair the indexes and totals of a collection, for example after raw puts, an import or a partial restore',
    'The rebuild works under load, and can be interrupted and run again. It changes no record, so duplicates of unique\nvalues and records that cannot be indexed remain. It lists them, and the exit code is then 1.',
  )
  addIndexCommands(collection, registry)
  addTransferCommands(collection, registry)
}

function addIndexCommands(collection: Command, registry: Registry): void {
  named(
    collection,
    'add-index',
    'add an index to a collection, and build it',
    [
      `orders customer customerId placedAt --types '{"placedAt": "time"}'`,
      'users email email --unique --ignore-case',
      'issues label project labels --multi-entry',
      `issues priority priority --defaults '{"priority": 2}'`,
    ],
    'It creates the collection if necessary. The build works under load, and resumes if the command is run again. If\nrecords are duplicates or cannot be indexed, it lists them, and the exit code is 4. It warns if no record has a field.',
  )
    .argument('<index>', 'name of the index')
    .argument('<fields...>', 'dotted paths of the fields by which the index sorts, such as address.city')
    .option('--unique', 'admit one record per combination of the fields')
    .option('--multi-entry', 'index each element of a field that is an array')
    .option('--ignore-case', 'compare strings without regard to case')
    .option('--defaults <json>', 'a JSON object with the values under which missing fields are indexed')
    .option('--types <json>', 'a JSON object with the types of fields: time, number, string or boolean')
    .action(async (text: string, index: string, fields: string[], flags: Flags & IndexFlags, command: Command) => {
      const name = fullNameOf(text, flags)
      const { addIndex } = await import('./indexes.ts')
      await withSession(registry, command, (session) => addIndex(session, name, index, fields, flags))
    })
  named(
    collection,
    'drop-index',
    'remove an index from a collection, and delete its entries',
    ['orders customer'],
    'First deploy code that does not declare the index, because its next build() would add it again.',
  )
    .argument('<index>', 'name of the index')
    .action(async (text: string, index: string, flags: Flags, command: Command) => {
      const name = fullNameOf(text, flags)
      const { dropIndex } = await import('./indexes.ts')
      await withSession(registry, command, (session) => dropIndex(session, name, index))
    })
}

function addTransferCommands(collection: Command, registry: Registry): void {
  named(
    collection,
    'import',
    'add or replace records from a JSON file, and maintain the indexes',
    ['users users.json --id _id', 'orders orders.ndjson --id order.number', 'orders exported.ndjson'],
    'The file has one JSON object after another, or an array of them, as mongoexport writes. Each record keeps its text.\nWithout --id, the file must come from flotilla collection export. The syntax and the ids of a file are checked\nbefore the first write. Repeating an import writes the same records again.',
  )
    .argument('<file>', 'NDJSON or a JSON array, or - for standard input')
    .option('--id <field>', 'dotted path of the field that holds the id')
    .action(async (text: string, file: string, flags: Flags & { readonly id?: string }, command: Command) => {
      const name = fullNameOf(text, flags)
      const { importRecords } = await import('./import.ts')
      await withSession(registry, command, (session) => importRecords(session, name, file, flags.id))
    })
  named(
    collection,
    'export',
    'export the records of a collection as newline-delimited JSON',
    ['orders > orders.ndjson', 'tenant/7/orders --file orders.ndjson'],
    'The export is a point-in-time snapshot of the records with their ids and TTLs, without the indexes. A record that\nis not JSON is left out with a warning, and the exit code is then 1.',
  )
    .option('--file <path>', 'write to this new file instead of standard output')
    .action(async (text: string, flags: Flags & { readonly file?: string }, command: Command) => {
      const name = fullNameOf(text, flags)
      const { exportRecords } = await import('./export.ts')
      const run = async (session: Session): Promise<void> => {
        if (!(await exportRecords(session, name, flags.file))) registry.exitCode = EXIT.failed
      }
      await withSession(registry, command, run, 'ndjson')
    })
}

/** Registers `flotilla collection`. The code of its commands is imported on use, because it includes `Collection`. */
import { type Command, Option } from 'commander'
import { argumentBytes, EXIT, type Session, UsageError } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import type { Selection } from './definitions.ts'
import type { GroupsFlags } from './groups.ts'
import type { ImportFlags } from './import.ts'
import type { IndexFlags, TotalFlags } from './indexes.ts'

type Flags = { readonly keyBase64?: true; readonly partition?: string }

const PARTITION = '--partition <value>'
const SHARED_BY_PARTITIONS = 'all partitions have the same indexes and totals'

function fullNameOf(text: string, { keyBase64 }: Flags): string {
  const name = Buffer.from(argumentBytes('the name', text, keyBase64 === true)).toString('latin1')
  if (name !== '' && !name.endsWith('/')) return name
  throw new UsageError('the name of a collection must not be empty or end with a slash')
}

function selectionOf(text: string, flags: Flags): Selection {
  return { fullName: fullNameOf(text, flags), partition: flags.partition }
}

/** For a command that applies only to a whole collection. */
function rejectedPartition(reason: string): Option {
  return new Option(PARTITION).hideHelp().argParser(() => {
    throw new UsageError(`--partition must be omitted, because ${reason}`)
  })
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
    .description('manage collections with their indexes and totals, and import or export their records')
    .addHelpText('after', examples('flotilla collection ls', 'flotilla collection check orders'))
  collection
    .command('ls')
    .description('list the collections with their indexes and totals')
    .argument('[prefix]', 'search only the keys with this prefix; required with a token that has prefixes')
    .option('--key-base64', 'decode the prefix from base64')
    .option(PARTITION, 'show this partition of the collection whose name is the argument')
    .addHelpText(
      'after',
      `${examples('flotilla collection ls', 'flotilla collection ls tenant/7/', 'flotilla collection ls events --partition acme')}\n\nIt scans the keys, except the records, entries and partitions of the collections that it finds.`,
    )
    .action(async (text: string | undefined, flags: Flags, command: Command) => {
      const prefix = argumentBytes('the prefix', text ?? '', flags.keyBase64 === true)
      const selection = flags.partition === undefined ? undefined : selectionOf(text ?? '', flags)
      const { listCollections, listPartition } = await import('./list.ts')
      await withSession(registry, command, (session) =>
        selection === undefined ? listCollections(session, prefix) : listPartition(session, selection),
      )
    })
  named(
    collection,
    'create',
    'declare a collection, with or without partitions',
    ['orders', 'events --partition-by tenant'],
    'Run it before any other command on a collection that needs partitions, because --partition-by cannot be added or\nchanged later. Repeating it changes nothing.',
  )
    .option('--partition-by <field>', 'dotted path of the field that names the partition of each record')
    .addOption(rejectedPartition("a partition's first write creates it; --partition-by names the field"))
    .action(async (text: string, flags: Flags & { readonly partitionBy?: string }, command: Command) => {
      const name = fullNameOf(text, flags)
      const { createCollection } = await import('./indexes.ts')
      await withSession(registry, command, (session) => createCollection(session, name, flags.partitionBy))
    })
  const add = (action: 'check' | 'rebuild', description: string, notes: string): Command =>
    named(collection, action, description, ['orders', 'tenant/7/orders -o json', 'events --partition acme'], notes)
      .option(PARTITION, `${action} only this partition`)
      .action(async (text: string, flags: Flags, command: Command) => {
        const selection = selectionOf(text, flags)
        const { maintain } = await import('./maintain.ts')
        await withSession(registry, command, async (session) => {
          if (!(await maintain(session, action, selection))) registry.exitCode = EXIT.failed
        })
      })
  add(
    'check',
    'compare the indexes and totals of a collection with its records; exit code 1 if they differ',
    'The check works under load, changes nothing, and needs only the role read. It also fails on duplicates of unique\nvalues, on records that cannot be indexed, and on indexes and totals that are not built.',
  )
  add(
    'rebuild',
    'repair the indexes and totals of a collection, for example after raw puts, an import or a partial restore',
    'The rebuild works under load, and can be interrupted and run again. It changes no record, so duplicates of unique\nvalues and records that cannot be indexed remain. It lists them, and the exit code is then 1.',
  )
  addIndexCommands(collection, registry)
  addTotalCommands(collection, registry)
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
    'It applies to all partitions, and creates an absent collection without any. The build works under load, and resumes\nif the command is run again. If records are duplicates or cannot be indexed, it lists them, and the exit code is 4.\nIt warns if no record has a field.',
  )
    .argument('<index>', 'name of the index')
    .argument('<fields...>', 'dotted paths of the fields by which the index sorts, such as address.city')
    .option('--unique', 'admit one record per combination of the fields')
    .option('--multi-entry', 'index each element of a field that is an array')
    .option('--ignore-case', 'compare strings without regard to case')
    .option('--defaults <json>', 'a JSON object with the values under which missing fields are indexed')
    .option('--types <json>', 'a JSON object with the types of fields: time, number, string or boolean')
    .addOption(rejectedPartition(SHARED_BY_PARTITIONS))
    .action(async (text: string, index: string, fields: string[], flags: Flags & IndexFlags, command: Command) => {
      const name = fullNameOf(text, flags)
      const { addIndex } = await import('./indexes.ts')
      await withSession(registry, command, (session) => addIndex(session, name, index, fields, flags))
    })
  named(
    collection,
    'drop-index',
    'remove an index or a total from a collection, and delete its keys',
    ['orders customer'],
    'It applies to all partitions. First deploy code that does not declare the index or total, because its next build()\nwould add it again.',
  )
    .argument('<index>', 'name of the index or total')
    .addOption(rejectedPartition(SHARED_BY_PARTITIONS))
    .action(async (text: string, index: string, flags: Flags, command: Command) => {
      const name = fullNameOf(text, flags)
      const { dropIndex } = await import('./indexes.ts')
      await withSession(registry, command, (session) => dropIndex(session, name, index))
    })
}

function addTotalCommands(collection: Command, registry: Registry): void {
  named(
    collection,
    'add-total',
    'add a total to a collection, and count the existing records',
    [`events daily at meter --per '{"at": "day"}' --sum qty`, 'events all'],
    'It applies to all partitions, and creates an absent collection without any. The build works under load, and resumes\nif the command is run again. If records have a TTL or cannot be counted, it lists them, and the exit code is 4. It\nwarns if no record has a field. drop-index removes a total.',
  )
    .argument('<total>', 'name of the total')
    .argument('[fields...]', 'dotted paths of the fields in which the records of a group agree')
    .option('--sum <fields...>', 'dotted paths of the fields to add up, which hold integers')
    .option('--per <json>', 'a JSON object with the periods of fields that hold times: hour, day or month, in UTC')
    .option('--types <json>', 'a JSON object with the types of fields: time, number, string or boolean')
    .addOption(rejectedPartition(SHARED_BY_PARTITIONS))
    .action(async (text: string, total: string, fields: string[], flags: Flags & TotalFlags, command: Command) => {
      const name = fullNameOf(text, flags)
      const { addTotal } = await import('./indexes.ts')
      await withSession(registry, command, (session) => addTotal(session, name, total, fields, flags))
    })
  named(
    collection,
    'groups',
    'print the count and the sums of each group of a total',
    [
      'events daily --from 2027-01-01T00:00:00Z --to 2027-02-01T00:00:00Z -o csv',
      `events daily --partition acme --where '{"at": "2027-01-04T00:00:00Z"}'`,
    ],
    `Without --partition, it prints the groups of each partition in turn, with a column that names it. The figures of a\ngroup are from one instant, but the whole output is not a snapshot. --from and --to bound the field after those of\n--where. Unless that has the type string, 10 is a number, and '"10"' is text.`,
  )
    .argument('<total>', 'name of the total')
    .option(PARTITION, 'print only the groups of this partition')
    .option('--where <json>', 'a JSON object with the values of the first fields')
    .option('--from <value>', 'lower bound (inclusive)')
    .option('--to <value>', 'upper bound (exclusive)')
    .option('--limit <n>', 'maximum number of groups (default: all)')
    .action(async (text: string, total: string, flags: Flags & GroupsFlags, command: Command) => {
      const selection = selectionOf(text, flags)
      const { printGroups } = await import('./groups.ts')
      await withSession(registry, command, (session) => printGroups(session, selection, total, flags))
    })
}

function addTransferCommands(collection: Command, registry: Registry): void {
  named(
    collection,
    'import',
    'add or replace records from a JSON file, and maintain the indexes and totals',
    ['users users.json --id _id', 'orders orders.ndjson --id order.number', 'events exported.ndjson --if-absent'],
    'The file has one JSON object after another, or an array of them, as mongoexport writes. Each record keeps its text.\nWithout --id, the file must come from flotilla collection export. The syntax, ids and partitions of a file are\nchecked before the first write. Repeating an import writes the same records again. It creates an absent collection\nwithout partitions, so for the export of a partitioned one, first run create with --partition-by.',
  )
    .argument('<file>', 'NDJSON or a JSON array, or - for standard input')
    .option('--id <field>', 'dotted path of the field that holds the id')
    .option('--if-absent', 'skip the records whose ids exist')
    .option(PARTITION, 'write only to this partition, and reject a record of any other')
    .action(async (text: string, file: string, flags: Flags & ImportFlags, command: Command) => {
      const selection = selectionOf(text, flags)
      const { importRecords } = await import('./import.ts')
      await withSession(registry, command, (session) => importRecords(session, selection, file, flags))
    })
  named(
    collection,
    'export',
    'export the records of a collection as newline-delimited JSON',
    ['orders > orders.ndjson', 'tenant/7/orders --file orders.ndjson', 'events --partition acme'],
    'The export is a point-in-time snapshot of the records with their partitions, ids and TTLs, without the indexes and\ntotals. A record that is not JSON is left out with a warning, and the exit code is then 1.',
  )
    .option('--file <path>', 'write to this new file instead of standard output')
    .option(PARTITION, 'export only this partition')
    .action(async (text: string, flags: Flags & { readonly file?: string }, command: Command) => {
      const selection = selectionOf(text, flags)
      const { exportRecords } = await import('./export.ts')
      const run = async (session: Session): Promise<void> => {
        if (!(await exportRecords(session, selection, flags.file))) registry.exitCode = EXIT.failed
      }
      await withSession(registry, command, run, 'ndjson')
    })
}

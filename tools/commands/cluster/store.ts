/** `flotilla store`: inspects stores, and changes their membership and labels. */
import type { Command } from 'commander'
import type { StoreDocument } from '../../../src/gateway/documents/index.ts'
import { callAdmin } from '../../cli/admin.ts'
import {
  type Column,
  confirm,
  formatDetails,
  formatTable,
  known,
  knownOrLast,
  parseResponse,
  percentEncode,
  printable,
  type Session,
  shellOperands,
  shortBytes,
  shortDuration,
  UsageError,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { DRY_RUN_HELP, type OperatorFlags, operatorOptions, requestOperator, withDryRun } from './operator-request.ts'
import { addStoreCompact } from './store-compact.ts'

const COLUMNS: readonly Column<StoreDocument>[] = [
  { name: 'id', value: (store) => store.id },
  { name: 'address', value: (store) => store.address },
  { name: 'state', value: (store) => store.state },
  { name: 'replicas', value: (store) => store.replicas, align: 'right' },
  { name: 'leaders', value: (store) => store.leaders, align: 'right' },
  { name: 'bytes', value: (store) => store.bytes, show: bytesText, align: 'right' },
  {
    name: 'readsPerSecond',
    title: 'reads/s',
    value: (store) => store.load.readsPerSecond,
    show: (store) => known(store.load.readsPerSecond, (value) => value.toFixed(0)),
    align: 'right',
  },
  {
    name: 'writesPerSecond',
    title: 'writes/s',
    value: (store) => store.load.writesPerSecond,
    show: (store) => known(store.load.writesPerSecond, (value) => value.toFixed(0)),
    align: 'right',
  },
  { name: 'version', value: (store) => store.version },
  {
    name: 'uptimeSeconds',
    title: 'up',
    value: (store) => store.uptimeSeconds,
    show: (store) => known(store.uptimeSeconds, shortDuration),
    align: 'right',
  },
  { name: 'labels', value: (store) => formatPairs(store.labels) },
  { name: 'lastKnownBytes', value: (store) => store.lastKnown?.bytes },
  { name: 'lastKnownAgeSeconds', value: (store) => store.lastKnown?.ageSeconds },
  {
    name: 'diskAvailableBytes',
    title: 'disk free',
    value: (store) => store.disk?.availableBytes,
    show: (store) => known(store.disk, diskText),
  },
  { name: 'diskCapacityBytes', value: (store) => store.disk?.capacityBytes },
]
/** Tables show a last known value in place of the current one, instead of in a separate column. */
const TABLE_COLUMNS = COLUMNS.filter(({ name }) => !/^(lastKnown.*|diskCapacityBytes)$/.test(name))

function bytesText({ bytes, lastKnown }: StoreDocument): string {
  return knownOrLast(bytes, lastKnown?.bytes, shortBytes)
}

/** Includes the disk state only if space is short. */
function diskText({ availableBytes, capacityBytes, state }: NonNullable<StoreDocument['disk']>): string {
  return `${shortBytes(availableBytes)} of ${shortBytes(capacityBytes)}${state === 'ample' ? '' : `, ${state}`}`
}

function formatPairs(entries: Readonly<Record<string, string | number>>): string {
  return printable(
    Object.entries(entries)
      .map(([name, value]) => `${name}=${value}`)
      .join(','),
  )
}

const CHANGES = [
  ['drain', 'move all leaders off a store, keeping its replicas'],
  ['decommission', 'move all replicas off a store and remove it permanently'],
  ['recommission', 'return a draining or decommissioning store to service'],
] as const

/**
 * `flotilla store drain|decommission|recommission|label|register|forget`: store membership and metadata.
 *
 * `print` formats a store in the same way as `store show`.
 */
function addStoreChanges<Document>(
  store: Command,
  registry: Registry,
  print: (session: Session, document: Document, raw: string) => Promise<void>,
): void {
  for (const [name, description] of CHANGES) {
    operatorOptions(store.command(name))
      .description(description)
      .argument('<store>', 'store id')
      .addHelpText(
        'after',
        examples(
          `flotilla store ${name} s4 --dry-run`,
          `flotilla store ${name} s4 --wait=5m${name === 'decommission' ? ' -y' : ''}`,
        ),
      )
      .action(async (id: string, flags: OperatorFlags, command: Command) => {
        const { yes } = command.optsWithGlobals<{ yes?: true }>()
        const isSafe = name !== 'decommission' || flags.dryRun === true
        await confirm(registry.context, isSafe || yes === true, `permanently decommission store ${id}`)
        await requestOperator(registry, command, flags, {
          start: (admin, options) => admin[name](id, options),
          inspectCommand: `flotilla store show ${shellOperands(id)}`,
        })
      })
  }
  store
    .command('label')
    .description('set or remove store labels')
    .argument('<store>', 'store id')
    .argument('<label...>', "NAME=VALUE sets a label and NAME= removes it; weight=2 doubles the store's share")
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText('after', examples('flotilla store label s4 zone=z2 host=b', 'flotilla store label s4 zone='))
    .action((id: string, words: readonly string[], _flags: object, command: Command) => {
      const labels = Object.fromEntries(words.map(parseLabel))
      return withSession(registry, command, async (session) => {
        const response = await session.client.send({
          method: 'PATCH',
          path: withDryRun(storePath(id), command),
          headers: { 'Content-Type': 'application/json' },
          body: Buffer.from(JSON.stringify({ labels }), 'utf8'),
        })
        const raw = response.body.toString('utf8')
        await print(session, parseResponse<Document>(raw), raw)
      })
    })
  addStoreRegistration(store, registry, print)
}

function addStoreRegistration<Document>(
  store: Command,
  registry: Registry,
  print: (session: Session, document: Document, raw: string) => Promise<void>,
): void {
  store
    .command('register')
    .description('register a store before it joins')
    .argument('<store>', 'store id')
    .argument('<address>', 'gateway address as host:port')
    .argument('[label...]', 'NAME=VALUE')
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText(
      'after',
      examples('flotilla store register s4 10.0.0.4:8080', 'flotilla store register s4 10.0.0.4:8080 zone=z2'),
    )
    .action((id: string, address: string, words: readonly string[], _flags: object, command: Command) => {
      const labels = Object.fromEntries(words.map(parseLabel))
      return withSession(registry, command, async (session) => {
        const response = await session.client.send({
          method: 'POST',
          path: withDryRun('/admin/nodes', command),
          headers: { 'Content-Type': 'application/json' },
          body: Buffer.from(JSON.stringify({ id, address, labels }), 'utf8'),
        })
        const raw = response.body.toString('utf8')
        await print(session, parseResponse<Document>(raw), raw)
      })
    })
  store
    .command('forget')
    .description('delete the record of a store that never joined or has been removed')
    .argument('<store>', 'store id')
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText('after', examples('flotilla store forget s4', 'flotilla store forget s4 --dry-run'))
    .action((id: string, flags: OperatorFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const path = `/admin/nodes/${percentEncode(Buffer.from(id, 'utf8'))}`
        const response = await session.client.send({ method: 'DELETE', path: withDryRun(path, command) })
        const raw = response.body.toString('utf8')
        const document = parseResponse<{ readonly store: string }>(raw)
        await session.print({
          document,
          items: [document],
          columns: [{ name: 'store', value: (forgotten: typeof document) => forgotten.store }],
          table: () => `store ${printable(document.store)} ${flags.dryRun === true ? 'would be' : 'is'} forgotten`,
          raw,
        })
      }),
    )
}

function storePath(id: string): string {
  return `/admin/stores/${percentEncode(Buffer.from(id, 'utf8'))}`
}

function parseLabel(word: string): readonly [string, string | null] {
  const equals = word.indexOf('=')
  if (equals <= 0) throw new UsageError(`a label must have the form NAME=VALUE, but is ${JSON.stringify(word)}`)
  return [word.slice(0, equals), equals === word.length - 1 ? null : word.slice(equals + 1)]
}

export function addStore(parent: Command, registry: Registry): void {
  const store = parent.command('store').description('inspect and manage stores (server processes)')
  store
    .command('ls')
    .description('list all stores')
    .addHelpText('after', examples('flotilla store ls', 'flotilla store ls -o csv'))
    .action((_flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await callAdmin(session.client, async (admin) => ({ stores: await admin.stores() }))
        await session.print({
          document,
          items: document.stores,
          columns: COLUMNS,
          table: () => formatTable(document.stores, TABLE_COLUMNS),
          raw: text,
        })
      }),
    )
  store
    .command('show')
    .description('show one store')
    .argument('<store>', 'store id')
    .addHelpText('after', examples('flotilla store show s1'))
    .action((id: string, _flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const path = `/admin/stores/${percentEncode(Buffer.from(id, 'utf8'))}`
        const { document, text } = await session.getJson<StoreDocument>(path)
        await printStore(session, document, text)
      }),
    )
  addStoreChanges(store, registry, printStore)
  addStoreCompact(store, registry)
}

function printStore(session: Session, document: StoreDocument, raw: string): Promise<void> {
  return session.print({ document, items: [document], columns: COLUMNS, table: () => storeTable(document), raw })
}

function storeTable(store: StoreDocument): string {
  return formatDetails([
    ['store', printable(store.id)],
    ['address', printable(store.address) || 'none (embedded)'],
    ['state', store.state],
    ['labels', formatPairs(store.labels) || 'none'],
    ['replicas', store.replicas],
    ['leaders', known(store.leaders, String)],
    ['bytes', bytesText(store)],
    ['reads per second', known(store.load.readsPerSecond, (value) => value.toFixed(1))],
    ['writes per second', known(store.load.writesPerSecond, (value) => value.toFixed(1))],
    ['lag in entries', store.answers ? formatPairs(store.lag) || 'none' : '-'],
    ['version', printable(store.version)],
    ['uptime', known(store.uptimeSeconds, shortDuration)],
    ['disk free', known(store.disk, diskText)],
    ...(store.lastKnown ? [['last seen', `${shortDuration(store.lastKnown.ageSeconds)} ago`] as const] : []),
  ])
}

/** `flotilla store ls|show`. Commands that modify stores have their own files. */
import type { Command } from 'commander'
import type { StoreDocument } from '../../../src/gateway/documents/index.ts'
import { callAdmin } from '../../cli/admin.ts'
import {
  type Column,
  formatDetails,
  formatTable,
  known,
  knownOrLast,
  percentEncode,
  printable,
  type Session,
  shortBytes,
  shortDuration,
} from '../../cli/index.ts'
import type { Older } from '../../cli/older.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { addStoreChanges } from './store-changes.ts'
import { addStoreCompact } from './store-compact.ts'

/** Older releases do not report reachability or disk usage. */
type Store = Older<StoreDocument, 'answers' | 'disk'>

const COLUMNS: readonly Column<Store>[] = [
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
  { name: 'labels', value: (store) => pairs(store.labels) },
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

function bytesText({ bytes, lastKnown }: Store): string {
  return knownOrLast(bytes, lastKnown?.bytes, shortBytes)
}

/** Includes the disk state only if space is short. */
function diskText({ availableBytes, capacityBytes, state }: NonNullable<StoreDocument['disk']>): string {
  return `${shortBytes(availableBytes)} of ${shortBytes(capacityBytes)}${state === 'ample' ? '' : `, ${state}`}`
}

function pairs(entries: Readonly<Record<string, string | number>>): string {
  return printable(
    Object.entries(entries)
      .map(([name, value]) => `${name}=${value}`)
      .join(','),
  )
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
        const { document, text } = await session.getJson<Store>(path)
        await printStore(session, document, text)
      }),
    )
  addStoreChanges(store, registry, printStore)
  addStoreCompact(store, registry)
}

function printStore(session: Session, document: Store, raw: string): Promise<void> {
  return session.print({ document, items: [document], columns: COLUMNS, table: () => storeTable(document), raw })
}

function storeTable(store: Store): string {
  return formatDetails([
    ['store', printable(store.id)],
    ['address', printable(store.address) || 'none (embedded)'],
    ['state', store.state],
    ['labels', pairs(store.labels) || 'none'],
    ['replicas', store.replicas],
    ['leaders', known(store.leaders, String)],
    ['bytes', bytesText(store)],
    ['reads per second', known(store.load.readsPerSecond, (value) => value.toFixed(1))],
    ['writes per second', known(store.load.writesPerSecond, (value) => value.toFixed(1))],
    ['lag in entries', store.answers === false ? '-' : pairs(store.lag) || 'none'],
    ['version', printable(store.version)],
    ['uptime', known(store.uptimeSeconds, shortDuration)],
    ['disk free', known(store.disk, diskText)],
    ...(store.lastKnown ? [['last seen', `${shortDuration(store.lastKnown.ageSeconds)} ago`] as const] : []),
  ])
}

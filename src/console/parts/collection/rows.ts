/** The three lists of a collection: records, the groups of a total, and partitions. */
import { Loaded } from '../../app/loaded.ts'
import { type Child, h } from '../../dom/node.ts'
import { badge, button, facts, keyNode, shown } from '../components.ts'
import { keyText, utf8Bytes, visible } from '../kv/keys.ts'
import { CursorPages, type Host, keyRows, reload } from '../kv/listing.ts'
import { type Column, table } from '../table.ts'
import type { Index } from './definition.ts'
import { groupLabel } from './descriptions.ts'
import type { CollectionQuery, Figures, Group } from './query.ts'

/** A total can read every group of every partition, so the next waits for this multiple of its duration. */
const COOLDOWN_FACTOR = 20

export interface Rows {
  trail(): string
  refresh(isAfterWrite?: boolean): Promise<void>
  render(): Child
}

export interface RowSource {
  readonly host: Host
  readonly query: CollectionQuery
  readonly trail: string | null
}

export function recordRows({ host, query, trail }: RowSource): Rows {
  const pages = new CursorPages(host, { name: `records ${query.key}`, read: (cursor) => query.records(cursor) }, trail)
  const row = (id: string, preview: Child) => ({
    key: utf8Bytes(`${host.prefix}id/${id}`),
    name: keyText(utf8Bytes(id)),
    preview,
  })
  return rowsOf(pages, ({ items, invalid }) => [
    items.length + invalid.length === 0 && h('p.empty', 'No matching records.'),
    keyRows(host, [
      ...items.map(({ id, preview }) => row(id, preview)),
      ...invalid.map((id) => row(id, badge('not JSON', 'bad'))),
    ]),
  ])
}

export function groupRows({ host, query, trail }: RowSource, total: Index): Rows {
  const pages = new CursorPages(host, { name: `groups ${query.key}`, read: (cursor) => query.groups(cursor) }, trail)
  const columns: readonly Column<Group>[] = [
    ...total.fields.map((field) => ({
      name: visible(groupLabel(total, field)),
      cell: ({ group }: Group) => groupValueNode(group[field]),
    })),
    ...figureColumns(total),
  ]
  const key = ({ group }: Group): string => JSON.stringify(group)
  return rowsOf(pages, ({ items }) => table(columns, items, { label: 'Groups', key, empty: 'No matching groups.' }))
}

export function partitionRows({ host, query, trail }: RowSource, open: (partition: string) => void): Rows {
  const read = (cursor?: string) => query.partitions(cursor)
  return rowsOf(new CursorPages(host, { name: `partitions ${query.key}`, read }, trail), ({ items }) => [
    h('h2', 'Partitions'),
    items.length === 0 && h('p.empty', 'No partitions.'),
    h(
      'ul.keylist.partitions',
      items.map((name) =>
        h(
          'li',
          { key: name },
          button(keyNode(name), () => open(name)),
        ),
      ),
    ),
  ])
}

/** Puts the figures of all matching groups above a list. */
export function withTotal({ host: { context }, query }: RowSource, total: Index, title: string, rows: Rows): Rows {
  const figures = new Loaded(context, `total ${query.key}`, () => query.total())
  let dueMs = 0
  const add = async (isAfterWrite: boolean): Promise<void> => {
    const startMs = context.world.nowMs()
    if (startMs < dueMs && !isAfterWrite) return
    dueMs = Number.POSITIVE_INFINITY
    await reload(figures, isAfterWrite)
    const endMs = context.world.nowMs()
    // A failure is tried again sooner, but one that took long must not keep the store busy.
    dueMs = endMs + (figures.failure === undefined ? COOLDOWN_FACTOR : 1) * (endMs - startMs)
  }
  return {
    trail: rows.trail,
    refresh: (isAfterWrite = false) => {
      void add(isAfterWrite)
      return rows.refresh(isAfterWrite)
    },
    render: () => [
      h(
        'section.total',
        { 'aria-label': title },
        h('h2', title),
        shown(figures, (all) => facts(...figureColumns(total).map(({ name, cell }) => [name, cell(all)] as const))),
      ),
      rows.render(),
    ],
  }
}

function rowsOf<Page extends { readonly next: string | null }>(
  pages: CursorPages<Page>,
  render: (page: Page) => Child,
): Rows {
  return {
    trail: () => pages.trail,
    refresh: (isAfterWrite) => pages.refresh(isAfterWrite),
    render: () => pages.render(render),
  }
}

function figureColumns({ total }: Index): Column<Figures>[] {
  const column = (name: string, figureOf: (figures: Figures) => number | undefined): Column<Figures> => ({
    name,
    cell: (figures) => figureOf(figures)?.toLocaleString('en-US'),
    isNumber: true,
  })
  const sums = (total?.sum ?? []).map((field) => column(`Sum of ${visible(field)}`, ({ sum }) => sum[field]))
  return [column('Records', ({ count }) => count), ...sums]
}

/** A string is shown as it is typed into the query: in quotes only if it would otherwise read as another type. */
function groupValueNode(value: unknown): Child {
  const isPlain = typeof value === 'string' && !/^(?:true|false|null|-?[\d.]+(?:e[+-]?\d+)?|".*"|)$/is.test(value)
  return keyNode(isPlain ? value : JSON.stringify(value))
}

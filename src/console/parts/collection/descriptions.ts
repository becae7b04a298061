/** Displays the name of a collection, and its indexes and totals. */
import { type Child, h } from '../../dom/node.ts'
import { badge, keyNode } from '../components.ts'
import { plural } from '../format.ts'
import { visible } from '../kv/keys.ts'
import { type Column, table } from '../table.ts'
import { type Definition, type Index, ownValue } from './definition.ts'
import type { CollectionName } from './names.ts'

const INDEX_COLUMNS: readonly Column<Index>[] = [
  { name: 'Index', cell: ({ name }) => codeNode([name]) },
  { name: 'Fields', cell: ({ fields }) => codeNode(fields) },
  { name: 'Options', cell: optionsText },
  { name: 'State', cell: stateNode },
]

const TOTAL_COLUMNS: readonly Column<Index>[] = [
  { name: 'Total', cell: ({ name }) => codeNode([name]) },
  { name: 'Grouped by', cell: (total) => codeNode(total.fields.map((field) => groupLabel(total, field))) },
  { name: 'Sums', cell: ({ total }) => codeNode(total?.sum ?? []) },
  { name: 'State', cell: stateNode },
]

/** Completes a sentence, as in "a record of ...". */
export function collectionNode({ collection, partition }: CollectionName): Child {
  return [
    partition !== undefined && ['the partition ', keyNode(partition), ' of '],
    'the collection ',
    keyNode(collection),
  ]
}

export function groupLabel({ total }: Index, field: string): string {
  const period = ownValue(total?.per, field)
  return period === undefined ? field : `${field} per ${period}`
}

export function definitionTables({ indexes: all }: Definition): Child {
  const indexes = all.filter(({ total }) => total === undefined)
  const totals = all.filter(({ total }) => total !== undefined)
  const key = ({ name }: Index): string => name
  return [
    table(INDEX_COLUMNS, indexes, { label: 'Indexes', key, empty: 'The collection has no indexes.' }),
    totals.length > 0 && table(TOTAL_COLUMNS, totals, { label: 'Totals', key }),
  ]
}

function codeNode(names: readonly string[]): Child {
  return names.length === 0 ? h('span.muted', 'none') : h('code', visible(names.join(', ')))
}

function stateNode({ ready, done }: Index): Child {
  if (ready) return badge('ready', 'good')
  const progress = done === undefined ? ' needs a build' : ` ${plural(done, 'record')} indexed`
  return [badge('not ready', 'warn'), h('span.muted', progress)]
}

function optionsText({ unique, multiEntry, ignoreCase, defaults, types }: Index): string {
  const options = [
    unique && 'unique',
    multiEntry && 'multi-entry',
    ignoreCase && 'ignores case',
    defaults && `defaults ${JSON.stringify(defaults)}`,
    types && `types ${JSON.stringify(types)}`,
  ]
  return visible(options.filter(Boolean).join(', '))
}

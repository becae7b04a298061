/** The table of open snapshots, with one row for each store that holds a part. */
import type { OpenSnapshots } from '../../api/shapes.ts'
import { Loaded } from '../../app/loaded.ts'
import type { Context } from '../../app/page.ts'
import { type Child, h } from '../../dom/node.ts'
import { card, missingNotice, shown, storeLink } from '../components.ts'
import { span } from '../format.ts'
import { boundText } from '../kv/keys.ts'
import { Pager } from '../pager.ts'
import { type Column, table } from '../table.ts'

const COLUMNS: readonly Column<OpenSnapshots['snapshots'][number]>[] = [
  { name: 'Store', cell: ({ store }) => storeLink(store) },
  { name: 'From', cell: ({ start }) => h('code', boundText(start, 'lowest')) },
  { name: 'To', cell: ({ end }) => h('code', boundText(end, 'highest')) },
  { name: 'Age', cell: ({ ageSeconds }) => span(ageSeconds), isNumber: true },
  { name: 'Idle', cell: ({ idleSeconds }) => span(idleSeconds), isNumber: true },
]

export class OpenSnapshotList {
  readonly #loaded
  readonly #pager = new Pager()

  constructor(context: Context) {
    this.#loaded = new Loaded(context, 'open snapshots', () => context.client.json<OpenSnapshots>('admin/snapshots'))
  }

  /** A token without the admin role can browse data, but cannot list snapshots. */
  get #isDenied(): boolean {
    return this.#loaded.failure?.status === 403
  }

  async refresh(): Promise<void> {
    if (!this.#isDenied) await this.#loaded.load()
  }

  render(): Child {
    if (this.#isDenied) return undefined
    return card(
      'Open snapshots',
      shown(this.#loaded, ({ snapshots, missing }) => [
        missingNotice(missing),
        table(COLUMNS, snapshots, {
          label: 'Open snapshots',
          key: (row) => snapshots.indexOf(row),
          empty: 'No snapshots are open.',
          pager: this.#pager,
        }),
      ]),
    )
  }
}

/** A bar for the used share of a store's disk. */
import type { Store } from '../../api/shapes.ts'
import { type Child, h } from '../../dom/node.ts'
import { diskText } from './known.ts'

type Disk = NonNullable<Store['disk']>

const TONES: Readonly<Record<Disk['state'], string | undefined>> = {
  ample: undefined,
  filling: 'warn',
  full: 'bad',
  exhausted: 'bad',
}

/** Omitted if the disk is unknown, as for an unreachable store. */
export function diskBar(disk: Disk | null): Child {
  if (disk === null || disk.capacityBytes === 0) return null
  const percent = Math.round(100 * (1 - disk.availableBytes / disk.capacityBytes))
  const free = `Free: ${diskText(disk)}`
  return h(
    'span.disk',
    { title: free },
    h(
      'span.bar',
      {
        class: TONES[disk.state],
        role: 'meter',
        'aria-label': 'Disk used',
        'aria-valuenow': String(percent),
        'aria-valuetext': `${percent}% used. ${free}`,
      },
      h('i', { style: { width: `${percent}%` } }),
    ),
    h('span.muted', `disk ${percent}%`),
  )
}

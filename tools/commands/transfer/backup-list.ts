/** `flotilla backup-list DIR`: lists backups, restore points and gaps, without a cluster. */
import type { Command } from 'commander'
import { readCatalog } from '../../backup/catalog.ts'
import { backupsIn, type Complete } from '../../backup/folders.ts'
import { gapsOf, type PointName, timeOf } from '../../backup/log/log.ts'
import { bytesOf } from '../../backup/manifest.ts'
import { idOf, type Provenance, provenanceOfLog } from '../../backup/origins.ts'
import { openStorage } from '../../backup/storage/open-storage.ts'
import { type Column, formatTable, type Session, shortBytes, write } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface Row {
  readonly kind: 'full' | 'incremental' | 'base' | 'points' | 'gap'
  readonly time: string
  readonly until?: string
  readonly points?: number
  readonly keys?: number
  readonly bytes?: number
  readonly backup?: string
  readonly cluster?: string | undefined
  readonly clusterId?: string | undefined
}

const COLUMNS: readonly Column<Row>[] = [
  { name: 'kind', value: (row) => row.kind },
  { name: 'time', value: (row) => row.time },
  { name: 'until', value: (row) => row.until },
  { name: 'points', value: (row) => row.points, align: 'right' },
  { name: 'keys', value: (row) => row.keys, align: 'right' },
  {
    name: 'bytes',
    value: (row) => row.bytes,
    align: 'right',
    show: ({ bytes }) => (bytes === undefined ? '-' : shortBytes(bytes)),
  },
  { name: 'backup', value: (row) => row.backup },
  { name: 'cluster', value: (row) => row.cluster },
  { name: 'clusterId', value: (row) => row.clusterId },
]

export function addBackupList(parent: Command, registry: Registry): void {
  parent
    .command('backup-list')
    .description('list backups, restore points and gaps')
    .argument('<dir>', 'a directory or s3:// URL with backups')
    .addHelpText(
      'after',
      examples('flotilla backup-list s3://bucket/prod', 'flotilla backup-list s3://bucket/prod -o json | jq .points'),
    )
    .action((location: string, _flags: unknown, command: Command) =>
      withSession(registry, command, (session) => list(session, location)),
    )
}

async function list(session: Session, location: string): Promise<void> {
  const catalog = await readCatalog(await openStorage(location, session.context))
  const { finished, unreadable, points, log } = catalog
  const bases = await backupsIn(log.bases)
  for (const { error } of [...unreadable, ...bases.unreadable])
    await write(session.context.stderr, `warning: ${error.message}\n`)
  const backups = [...finished.map(rowOf), ...bases.finished.map((base): Row => ({ ...rowOf(base), kind: 'base' }))]
  const document = {
    backups,
    points: points.map((point) => ({ time: timeOf(point), sequence: point.sequence })),
    gaps: gapsOf(points).map(({ from, to }) => ({ from: timeOf(from), to: timeOf(to) })),
  }
  const writer = clusterOf(await provenanceOfLog(catalog))
  const items = [...backups, ...periodsOf(points).map((row) => ({ ...row, ...writer }))]
  const table = formatTable(items, COLUMNS)
  await session.print({ document, items, columns: COLUMNS, table: () => table, raw: `${table}\n` })
}

function clusterOf(provenance: Provenance): Pick<Row, 'cluster' | 'clusterId'> {
  return { cluster: provenance.clusterName, clusterId: idOf(provenance) }
}

function rowOf({ backup, manifest }: Complete): Row {
  const { takenAt, keys, files, changes } = manifest
  const kind = changes === undefined ? 'full' : 'incremental'
  return {
    kind,
    time: takenAt,
    keys,
    bytes: bytesOf(changes ?? files),
    backup: backup.location,
    ...clusterOf(manifest),
  }
}

/** A week has tens of thousands of points, so each unbroken series is one row. */
function periodsOf(points: readonly PointName[]): Row[] {
  const starts = [0, ...gapsOf(points).map(({ to }) => points.indexOf(to))]
  return starts.flatMap((start, index): Row[] => {
    const end = starts[index + 1] ?? points.length
    const [first, last, next] = [points[start], points[end - 1], points[end]]
    if (first === undefined || last === undefined) return []
    const series: Row = { kind: 'points', time: timeOf(first), until: timeOf(last), points: end - start }
    return next === undefined ? [series] : [series, { kind: 'gap', time: timeOf(last), until: timeOf(next) }]
  })
}

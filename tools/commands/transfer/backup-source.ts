/** The options and warnings with which `restore` and `backup-diff` choose their records. */
import { bytesToLatin1 } from '../../../src/base/index.ts'
import { type Catalog, chooseSource, type Source } from '../../backup/catalog.ts'
import { isEmptyBackup } from '../../backup/manifest.ts'
import { idOf, type Origin, Origins, type Provenance } from '../../backup/origins.ts'
import { Selection } from '../../backup/restore/selection.ts'
import {
  argumentBytes,
  CliError,
  EXIT,
  type ExitCode,
  printable,
  type Session,
  shellPath,
  shellWord,
  UsageError,
  write,
} from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { type Cluster, identifyCluster, isNamesake, matchesName } from '../../transfer/identity.ts'

export const AT_HELP = 'use the newest restore point up to this time or age, such as 2026-01-31T12:00:00Z or 15m'
export const FROM_CLUSTER_HELP = "use the backups of the cluster with this name or id, instead of the target's own"

export interface SourceFlags {
  readonly fromCluster?: string
  readonly at?: string
  readonly prefix?: string
  readonly into?: string
  readonly toDir?: string
}

export function selectionOf({ prefix, into }: SourceFlags, isBase64 = false): Selection {
  const decode = (flag: string, text: string) => {
    const bytes = argumentBytes(flag, text, isBase64)
    // An unset shell variable must not select the whole cluster.
    if (bytes.length === 0) throw new UsageError(`${flag} must not be empty`)
    return bytesToLatin1(bytes)
  }
  if (prefix !== undefined) return new Selection(decode('--prefix', prefix), decode('--into', into ?? prefix))
  if (into !== undefined) throw new UsageError('--into requires --prefix')
  return new Selection()
}

/** The target of `--to-dir`, which is related to no backup. */
const NEW_CLUSTER: Cluster = { ids: [], name: '' }

export interface Choice {
  readonly source: Source
  /** The backups and points of the source's cluster. */
  readonly catalog: Catalog
  /** Names a backup of another cluster that the target may have replaced. */
  readonly predecessorHint: string | undefined
}

/**
 * Chooses the backup or point for the session's cluster, and warns if it is another cluster's. `resumedMs` is the time
 * of the source of an interrupted restore, which stays chosen even if the cluster has been backed up since.
 */
export async function chooseFor(
  session: Session,
  whole: Catalog,
  { fromCluster, toDir }: SourceFlags,
  atMs: number | undefined,
  resumedMs?: number,
): Promise<Choice> {
  const say = (text: string) => write(session.context.stderr, `${printable(text)}\n`)
  const target =
    toDir === undefined ? await withRetries(session, (untilMs) => identifyCluster(session, untilMs)) : NEW_CLUSTER
  const origins = await Origins.read(whole, target)
  const pinned = resumedMs === undefined ? undefined : await chooseSource(whole, resumedMs)
  const resumed = pinned !== undefined && Date.parse(pinned.takenAt) === resumedMs ? pinned : undefined
  const origin = resumed === undefined ? chooseOrigin(origins, whole, fromCluster) : origins.of(provenanceOf(resumed))
  if (target === NEW_CLUSTER && fromCluster === undefined && origin !== undefined) requireOneName(origin, whole)
  const catalog = origin === undefined ? whole : origins.narrow(origin, fromCluster ?? target.name)
  const others = origins.all.filter((each) => each !== origin)
  const copies = whole.finished
    .filter((each) => origins.of(each.manifest) === origin && !catalog.finished.includes(each))
    .map(({ manifest }) => `the copy ${manifest.clusterName}`)
  const ignored = [...others.map(describe), ...new Set(copies)]
  if (ignored.length > 0 && fromCluster === undefined && resumed === undefined)
    await say(`ignoring the backups of ${ignored.join(', ')}; --from-cluster selects them`)
  const source = resumed ?? (await chooseSource(catalog, resumedMs ?? atMs))
  for (const { error } of whole.unreadable) await write(session.context.stderr, `warning: ${error.message}\n`)
  const doubt = doubtAbout(provenanceOf(source), origins, target)
  if (doubt !== undefined) await say(`warning: the backup as of ${source.takenAt} ${doubt}`)
  return { source, catalog, predecessorHint: hintAtPredecessor(whole, origins, others, target, source) }
}

/**
 * The target's own backup is the wrong choice if it was taken after the cluster had been bootstrapped again. A cluster
 * of the same name suggests that. Any other is mentioned only if the chosen backup is empty.
 */
function hintAtPredecessor(
  { finished }: Catalog,
  origins: Origins,
  others: readonly Origin[],
  target: Cluster,
  source: Source,
): string | undefined {
  const populated = finished.flatMap(({ backup, manifest }) => {
    const origin = others.find((other) => other === origins.of(manifest))
    return origin === undefined || isEmptyBackup(manifest) ? [] : [{ backup, manifest, origin }]
  })
  const namesake = populated.findLast(({ origin }) => isNamesake(origin.names, target))
  const found = namesake ?? (isEmptyBackup(source.manifest) ? populated.at(-1) : undefined)
  if (found === undefined) return undefined
  const { backup, manifest, origin } = found
  const flag = `--from-cluster ${shellWord(idOf({ cluster: origin.ids }) ?? '')}`
  return printable(
    `${backup.location} has ${manifest.keys} keys from ${describe(origin)}; to restore that cluster instead, use ${flag}`,
  )
}

/** Returns undefined if no backup records a cluster. */
function chooseOrigin(origins: Origins, { repository }: Catalog, wanted: string | undefined): Origin | undefined {
  const candidates = origins.candidates(wanted)
  if (candidates.length === 1 || (candidates.length === 0 && wanted === undefined)) return candidates[0]
  const isMissing = candidates.length === 0
  const listed = (isMissing ? origins.all : candidates).map(describe).join(', ')
  const problem = isMissing
    ? `has no backup of cluster ${wanted}${listed === '' ? '' : `, only of ${listed}`}`
    : `has backups of several ${wanted === undefined ? 'other clusters' : 'clusters of that name'}: ${listed}`
  throw undecided(repository, isMissing ? EXIT.notFound : EXIT.precondition, problem)
}

/** Only the target's name tells the backups of a cluster from those of its copy, which has the same ids. */
function requireOneName({ names }: Origin, { repository }: Catalog): void {
  if (names.some((name) => names.every((each) => matchesName(each, name))) || names.length === 0) return
  throw undecided(
    repository,
    EXIT.precondition,
    `has backups of a cluster that was renamed or copied: ${names.join(', ')}`,
  )
}

function undecided({ location }: Catalog['repository'], exitCode: ExitCode, problem: string): CliError {
  return new CliError(
    exitCode,
    exitCode === EXIT.notFound ? 'INVALID_ARGUMENT' : 'PRECONDITION_FAILED',
    printable(`${location} ${problem}`),
    [`flotilla backup-list ${shellPath(location)}`],
    'choose one with --from-cluster and its name or id',
  )
}

function provenanceOf({ manifest, replay }: Source): Provenance {
  return replay?.point ?? manifest
}

function describe({ ids, names }: Origin): string {
  return `cluster ${names.at(-1) ?? 'without a name'} (id ${idOf({ cluster: ids })})`
}

/** Returns why the backup may not hold the target's data. */
function doubtAbout(provenance: Provenance, origins: Origins, { ids, name }: Cluster): string | undefined {
  const origin = origins.of(provenance)
  if (origin === undefined) return origins.all.length > 1 ? 'does not record its cluster' : undefined
  if (ids.length === 0) return undefined
  if (origin !== origins.own) return `was taken from ${describe(origin)}, which is not this cluster`
  // A copy of the cluster has its ids, so only the name shows that a backup holds the copy's data.
  if (matchesName(provenance.clusterName, name)) return undefined
  const cause = 'unless the cluster was renamed, one is a copy of the other, and their data may differ'
  return `was taken from cluster ${provenance.clusterName}, but this cluster is named ${name}; ${cause}`
}

/**
 * Groups the backups of a repository by the cluster from which they were taken, and chooses the group to read.
 *
 * The target's own backups always win. A cluster without any, such as the replacement of a lost one, gets those of the
 * only cluster in the repository, or of the only one that can have had its name. Any other choice would be a guess, and
 * is left to the user.
 */
import { type Cluster, matchesName, sharesId } from '../transfer/identity.ts'
import type { Catalog } from './catalog.ts'
import { backupsIn } from './folders.ts'
import type { Manifest } from './manifest.ts'

/** What a backup or restore point records about its cluster. */
export type Provenance = Pick<Manifest, 'cluster' | 'clusterName'>

/** A cluster that has written to the repository. */
export interface Origin {
  readonly ids: readonly string[]
  /** The names that it has recorded, oldest first. */
  readonly names: readonly string[]
}

export class Origins {
  readonly all: readonly Origin[]
  /** The log belongs to one cluster, which its writer enforces. */
  readonly log: Provenance
  readonly #catalog: Catalog
  readonly #target: Cluster

  private constructor(catalog: Catalog, log: Provenance, target: Cluster) {
    this.#catalog = catalog
    this.log = log
    this.#target = target
    this.all = group([...catalog.finished.map(({ manifest }) => manifest), log], target.ids)
  }

  static async read(catalog: Catalog, target: Cluster): Promise<Origins> {
    return new Origins(catalog, await provenanceOfLog(catalog), target)
  }

  get own(): Origin | undefined {
    return this.all.find(({ ids }) => sharesId(ids, this.#target.ids))
  }

  /** Undefined for a backup that records no ids. */
  of({ cluster = [] }: Provenance): Origin | undefined {
    return this.all.find(({ ids }) => sharesId(ids, cluster))
  }

  /** Returns the origins that come into question, so that more than one is ambiguous. `wanted` is a name or an id. */
  candidates(wanted: string | undefined): readonly Origin[] {
    const { own, all } = this
    if (wanted !== undefined) return all.filter(({ ids, names }) => ids.includes(wanted) || names.includes(wanted))
    if (own !== undefined) return [own]
    const { name } = this.#target
    const possible = all.filter(({ names }) => names.length === 0 || names.some((each) => matchesName(each, name)))
    return possible.some(({ names }) => name !== undefined && names.includes(name)) ? possible : all
  }

  /**
   * Returns the catalog without the backups of other origins. Those without ids may be of any, and remain.
   *
   * A copy has the ids of its original. Backups of another name that follow one named `name` are therefore omitted too.
   * Those that precede it are from before a rename.
   */
  narrow(origin: Origin, name: string | undefined): Catalog {
    const { finished, points } = this.#catalog
    const belongs = (provenance: Provenance): boolean => (this.of(provenance) ?? origin) === origin
    const related = finished.filter(({ manifest }) => belongs(manifest))
    const first = related.findIndex(({ manifest }) => name !== undefined && manifest.clusterName === name)
    return {
      ...this.#catalog,
      finished: related.filter(
        ({ manifest }, index) => first === -1 || index < first || (manifest.clusterName ?? name) === name,
      ),
      points: belongs(this.log) ? points : [],
    }
  }
}

/** The last id is the cluster's identity, if it has one. */
export function idOf({ cluster = [] }: Provenance): string | undefined {
  return cluster.at(-1)
}

export async function provenanceOfLog({ log, points }: Catalog): Promise<Provenance> {
  const last = points.at(-1)
  if (last === undefined) return {}
  return (await log.read(last.name)) ?? (await backupsIn(log.bases)).finished.at(-1)?.manifest ?? {}
}

/** Stores are replaced over time, so each backup, and the target itself, links a cluster to earlier ids. */
function group(records: readonly Provenance[], targetIds: readonly string[]): Origin[] {
  let origins: Origin[] = []
  const link = (ids: readonly string[], names: readonly string[]): void => {
    const linked = origins.filter((origin) => sharesId(origin.ids, ids))
    const merged = {
      ids: lastOfEach([...linked.flatMap((origin) => origin.ids), ...ids]),
      names: lastOfEach([...linked.flatMap((origin) => origin.names), ...names]),
    }
    origins = [...origins.filter((origin) => !linked.includes(origin)), merged]
  }
  for (const { cluster = [], clusterName } of records)
    if (cluster.length > 0) link(cluster, clusterName === undefined ? [] : [clusterName])
  if (origins.some(({ ids }) => sharesId(ids, targetIds))) link(targetIds, [])
  return origins
}

function lastOfEach(words: readonly string[]): string[] {
  return [...new Set(words.toReversed())].reverse()
}

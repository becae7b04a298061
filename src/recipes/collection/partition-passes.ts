/**
 * Carries a change of the master to every partition, and checks the copies against it. `partitions.ts` has the invariants.
 * A pass keeps no position: it resumes by skipping the partitions that are done, so any number can run at once.
 */
import type { RequestOptions } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { type BuildResult, LISTED_MAX, wasDropped } from './backfill.ts'
import { retrying } from './batches.ts'
import { currentOf, type Definition, type Version } from './definition.ts'
import type { Index } from './layout.ts'
import { type Copy, isCopyOf, type Master, type Pass } from './partitions.ts'
import type { CheckResult, MaintenanceOptions } from './types.ts'

/** Builds an index or a total in each partition, and then marks it ready in the master. */
export async function buildEverywhere(
  master: Master,
  index: Index,
  since: Version,
  build: (copy: Copy, own: Index, since: Version) => Promise<BuildResult>,
  all: MaintenanceOptions,
): Promise<BuildResult> {
  const { onProgress, ...options } = all
  const pass: Pass = { master: since }
  const ownIn = ({ definition }: Version): Index | undefined => definition.indexes.find((own) => isCopyOf(own, index))
  const visit = async (copy: Copy): Promise<FlotillaError | undefined> => {
    const version = await retrying(copy, options, (request) => copy.synchronise(pass, request))
    if (currentOf(pass.master.definition, index) === undefined) return wasDropped(index)
    const own = ownIn(version)
    if (own === undefined || own.ready) return undefined
    const { error } = await build(copy, own, version)
    if (error !== undefined) return error
    const after = await retrying(copy, options, (request) => copy.load(request()))
    return after.revision === 0 || ownIn(after)?.ready ? undefined : wasDropped(index)
  }
  let error: FlotillaError | undefined
  const named = onProgress && {
    onProgress: ((step) => onProgress({ ...step, index: index.name })) as typeof onProgress,
  }
  await master.each({ ...options, ...named }, async (copy) => {
    const failure = error ?? (await visit(copy))
    error ??= failure
  })
  if (error === undefined) {
    await retrying(master, options, (request) => master.markReady(index, since, request))
    return {}
  }
  const message = `${error.message}. Other partitions already enforce it, until dropIndex('${index.name}')`
  const isDropped = currentOf(pass.master.definition, index) === undefined
  return { error: isDropped ? error : new FlotillaError({ ...error, message }) }
}

/** Removes the indexes that the master has dropped from each partition, and then records that. */
export async function finishDrops(
  master: Master,
  since: Version,
  deleteKeys: (copy: Copy, name: string) => Promise<void>,
  options: RequestOptions,
): Promise<void> {
  const { dropping = [] } = since.definition
  if (dropping.length === 0) return
  const pass: Pass = { master: since }
  await master.each(options, async (copy) => {
    await retrying(copy, options, (request) => copy.synchronise(pass, request))
    for (const { name } of dropping) await deleteKeys(copy, name)
  })
  await retrying(master, options, (request) => master.markDropped(since, request))
}

/** Checks or repairs one partition, or all of them. `since` is the version of the master. */
export async function checkPartitions(
  master: Master,
  only: Copy | undefined,
  since: Version,
  repairs: boolean,
  check: (copy: Copy, since: Version, options: MaintenanceOptions) => Promise<CheckResult>,
  all: MaintenanceOptions,
): Promise<CheckResult> {
  const { onProgress: _, ...options } = all
  const pass: Pass = { master: since }
  let result = NO_FINDINGS
  const visit = async (copy: Copy, own: MaintenanceOptions): Promise<void> => {
    const [found, hasDiverged] = await retrying(copy, options, (request) => compare(copy, pass, request))
    const version = repairs ? await retrying(copy, options, (request) => copy.synchronise(pass, request)) : found
    const next = await check(copy, version, own)
    result = merged(result, { ...next, divergedPartitions: hasDiverged ? [copy.name] : [] }, copy.name)
  }
  if (only !== undefined) {
    await visit(only, all)
    return result
  }
  await master.each(all, (copy) => visit(copy, options))
  const unbuilt = new Set(result.unbuilt)
  for (const index of since.definition.indexes) {
    if (repairs)
      await retrying(master, options, (request) => master.client.del(master.layout.verifiedOf(index), request()))
    if (index.ready) continue
    if (repairs && !unbuilt.has(index.name))
      await retrying(master, options, (request) => master.markReady(index, since, request))
    else unbuilt.add(index.name)
  }
  return { ...result, unbuilt: [...unbuilt] }
}

/** Reads a copy, and whether it differs from the master by more than a change that is under way. */
async function compare(copy: Copy, pass: Pass, request: () => RequestOptions): Promise<readonly [Version, boolean]> {
  for (;;) {
    const { master } = pass
    const version = await copy.load(request())
    const agrees =
      version.revision === 0
        ? await copy.isEmpty({ prefix: copy.layout.prefix }, request())
        : master.revision > 0 && isCopy(version.definition, master.definition)
    if (agrees) return [version, false]
    const current = await copy.master.load(request())
    if (current.revision === master.revision) return [version, true]
    copy.requireClusterOf(master)
    pass.master = current
  }
}

function isCopy({ indexes }: Definition, { indexes: originals, dropping = [] }: Definition): boolean {
  const isKnown = (own: Index): boolean =>
    originals.some((index) => isCopyOf(own, index)) || dropping.some(({ name }) => name === own.name)
  return (
    indexes.every(isKnown) && originals.every((index) => !index.ready || indexes.some((own) => isCopyOf(own, index)))
  )
}

const NO_FINDINGS: CheckResult = {
  records: 0,
  entries: 0,
  missing: 0,
  extra: 0,
  duplicates: [],
  invalid: [],
  unbuilt: [],
  wrongTotals: [],
  divergedPartitions: [],
}

function merged(sum: CheckResult, next: CheckResult, partition: string): CheckResult {
  const joined = <Finding extends object>(old: readonly Finding[], found: readonly Finding[]): Finding[] =>
    [...old, ...found.map((each) => ({ partition, ...each }))].slice(0, LISTED_MAX)
  return {
    records: sum.records + next.records,
    entries: sum.entries + next.entries,
    missing: sum.missing + next.missing,
    extra: sum.extra + next.extra,
    duplicates: joined(sum.duplicates, next.duplicates),
    invalid: joined(sum.invalid, next.invalid),
    unbuilt: [...new Set([...sum.unbuilt, ...next.unbuilt])],
    wrongTotals: joined(sum.wrongTotals, next.wrongTotals),
    divergedPartitions: [...sum.divergedPartitions, ...next.divergedPartitions].slice(0, LISTED_MAX),
  }
}

/**
 * `flotilla check consistency`: has the replicas of each shard compare their hashes, and lists or repairs the
 * differences. It walks the key space instead of a list of shards, so that splits and merges leave no key out.
 */

import type { Key } from '../../../shard-map/index.ts'
import { intersectRanges, rangeContains } from '../../../src/base/index.ts'
import type { ShardDocument } from '../../../src/gateway/documents/index.ts'
import type { ComparisonDocument, KeySpan } from '../../../src/protocol/index.ts'
import { CliError, EXIT, percentEncode, type Session, UsageError } from '../../cli/index.ts'
import { clusterMembers } from '../../cli/members.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { boundsOfShard } from '../../cli/shard-ranges.ts'
import { spanOf } from '../../transfer/keys.ts'
import { scanPages } from '../../transfer/scan.ts'
import { type Finding, finding } from './check-finding.ts'
import { Comparisons, gapIn, requestJson } from './comparisons.ts'
import { DifferenceFile } from './difference-file.ts'
import { DifferenceSummary } from './difference-summary.ts'
import { EarlierFindings } from './earlier-findings.ts'
import { type RepairOptions, ShardRepair } from './shard-repair.ts'

export interface ConsistencyOptions {
  readonly prefix: Uint8Array
  /** Restricts the check to the keys that this shard has at the start. */
  readonly shard: number | undefined
  readonly repair: { readonly keep: string; readonly fileName: string } | undefined
}

interface ConsistencyResult {
  /** A summary, followed by one finding for each shard whose replicas differed. */
  readonly findings: readonly Finding[]
  /** Whether replicas could not be compared, and no difference was found. */
  readonly isInconclusive: boolean
}

interface DifferenceFinding extends Finding {
  readonly shard: number
  /** The stores, grouped by equal hash. */
  readonly groups: readonly (readonly string[])[]
  /** The number of differing records within the prefix. */
  readonly records: number
  /** Set if the replicas differ only outside the prefix. */
  readonly outsidePrefix?: true
}

const LOWEST_KEY = '\0'
const LOOKUPS_MAX = 10

export async function checkConsistency(session: Session, options: ConsistencyOptions): Promise<ConsistencyResult> {
  const { prefix, shard, repair } = options
  const span = shard === undefined ? spanOf(prefix) : intersectRanges(spanOf(prefix), await spanOfShard(session, shard))
  if (!rangeContains(span, span.start)) throw new UsageError(`--prefix must overlap the range of shard ${shard}`)
  if (repair === undefined) return await new ConsistencyCheck(session, span, prefix.length > 0).run()
  const { keep, fileName } = repair
  const stores = (await clusterMembers(session)).map(({ store }) => store)
  if (!stores.includes(keep))
    throw new UsageError(`--keep must be a store of the cluster, but is ${JSON.stringify(keep)}`, keep, stores)
  const file = await DifferenceFile.create(fileName)
  return await new ConsistencyCheck(session, span, false, { keep, file }).run().finally(() => file.close())
}

async function spanOfShard(session: Session, id: number): Promise<KeySpan> {
  const shard = await requestJson<ShardDocument>(session, `/admin/shards/${id}`)
  if (shard.start === undefined) throw new UsageError('--shard must be a data shard, but is the placement group')
  const [start, end] = boundsOfShard(shard)
  return { start, end }
}

class ConsistencyCheck {
  readonly #session: Session
  readonly #span: KeySpan
  readonly #hasPrefix: boolean
  readonly #repair: RepairOptions | undefined
  readonly #comparisons: Comparisons
  readonly #earlier: EarlierFindings
  readonly #progress: ProgressLine
  readonly #stores = new Set<string>()
  readonly #differences: string[] = []
  readonly #gaps: string[] = []
  readonly #findings: Finding[] = []
  #keys = 0
  #bytes = 0

  constructor(session: Session, span: KeySpan, hasPrefix: boolean, repair?: RepairOptions) {
    this.#session = session
    this.#span = span
    this.#hasPrefix = hasPrefix
    this.#repair = repair
    this.#comparisons = new Comparisons(session)
    this.#progress = new ProgressLine(session.context, 'compared')
    this.#earlier = new EarlierFindings(session, repair?.keep)
  }

  async run(): Promise<ConsistencyResult> {
    let from: Key | undefined = this.#span.start || LOWEST_KEY
    while (from !== undefined && rangeContains(this.#span, from)) {
      from = await this.#checkShardAt(from).catch(async (error: unknown) => {
        await this.#progress.clear()
        throw error
      })
      await this.#progress.show({ keys: this.#keys, bytes: this.#bytes, fraction: undefined })
    }
    await this.#progress.clear()
    for (const earlier of this.#earlier.report()) {
      this.#findings.push(earlier)
      if (!earlier.ok) this.#differences.push(`${earlier.what} was not repaired`)
    }
    const success = `${this.#stores.size} stores hold the same ${this.#keys} keys, values and revisions`
    return {
      findings: [finding('data', [...this.#differences, ...this.#gaps], success), ...this.#findings],
      isInconclusive: this.#gaps.length > 0 && this.#differences.length === 0,
    }
  }

  /** Checks the shard that holds the key, and returns the end of the compared range. */
  async #checkShardAt(key: Key): Promise<Key | undefined> {
    const path = `/admin/shards/lookup?key=${percentEncode(Buffer.from(key, 'latin1'))}`
    for (let lookup = 0; lookup < LOOKUPS_MAX; lookup++) {
      const { shard } = await requestJson<{ readonly shard: ShardDocument }>(this.#session, path)
      const comparison = await this.#compare(shard.id).catch((error: unknown) => {
        // The shard was merged after the lookup.
        if (error instanceof CliError && error.code === 'SHARD_NOT_FOUND') return undefined
        throw error
      })
      if (comparison === undefined) continue
      const [start, end] = boundsOfShard({ ...shard, ...comparison.range })
      if (!rangeContains({ start, end }, key)) continue
      await this.#count(comparison, intersectRanges(this.#span, { start: key, end }))
      return end
    }
    throw new CliError(EXIT.unavailable, 'NOT_READY', 'the shards keep changing', ['flotilla operator ls'])
  }

  async #compare(shard: number): Promise<ComparisonDocument> {
    const earlier = await this.#earlier.read(shard)
    const first = await this.#comparisons.run(shard, async (comparison) => {
      if (comparison.state === 'different' && this.#repair === undefined) await this.#describe(comparison)
      return comparison
    })
    if (earlier !== undefined) {
      await this.#progress.clear()
      if (!(await this.#earlier.reconcile(earlier, first))) return first
    }
    if (first.state !== 'different' || this.#repair === undefined) return first
    await this.#progress.clear()
    await this.#earlier.confirm(shard)
    const repaired = await new ShardRepair(this.#session, this.#comparisons, this.#repair, shard).run(first)
    this.#findings.push(repaired.finding)
    if (!repaired.finding.ok) this.#differences.push(`shard ${shard} was not repaired`)
    return repaired.comparison
  }

  async #count(comparison: ComparisonDocument, span: KeySpan): Promise<void> {
    const { replicas } = comparison
    const gap = gapIn(comparison)
    for (const { store } of replicas) this.#stores.add(store)
    this.#bytes += replicas[0]?.bytes ?? 0
    if (gap !== undefined) this.#gaps.push(gap)
    else if (!this.#hasPrefix) this.#keys += replicas[0]?.keys ?? 0
    else for await (const { items } of scanPages(this.#session, { span, keysOnly: true })) this.#keys += items.length
  }

  async #describe(comparison: ComparisonDocument): Promise<void> {
    const { shard, replicas } = comparison
    const what = `shard ${shard}`
    const summary = new DifferenceSummary()
    for await (const page of this.#comparisons.differences(comparison, this.#hasPrefix ? this.#span : undefined))
      for (const difference of page) summary.add(difference)
    const { records, text: detail } = summary
    const groups = [...new Set(replicas.map(({ hash }) => hash))]
      .map((hash) => replicas.flatMap((replica) => (replica.hash === hash ? [replica.store] : [])).sort())
      .sort((left, right) => right.length - left.length)
    const sides = groups.map((stores) => stores.join(', ')).join(' | ')
    if (records === 0 && this.#hasPrefix) {
      // The hashes cover the whole shard. The keys that were asked for are equal, so the check still passes.
      const detail = `differs outside the prefix (${sides}); run flotilla check consistency --shard ${shard}`
      const seen: DifferenceFinding = { what, ok: true, detail, shard, groups, records, outsidePrefix: true }
      this.#findings.push(seen)
      return
    }
    this.#differences.push(`shard ${shard} differs (${sides})`)
    const found: DifferenceFinding = { what, ok: false, detail, shard, groups, records }
    this.#findings.push(found)
  }
}

/**
 * Reports the findings that a run of `flotilla check consistency` clears. Replicas that differed can be equal because
 * the only right copy was replaced or overwritten, so a repair needs evidence that the kept copy still exists.
 */
import type { RebuildDocument } from '../../../src/gateway/documents/index.ts'
import type { ComparisonDocument, ConsistencyDocument, InconsistencyDocument } from '../../../src/protocol/index.ts'
import { printable, type Session, write } from '../../cli/index.ts'
import type { Finding } from './check-finding.ts'
import { requestJson } from './comparisons.ts'

interface Outcome extends InconsistencyDocument {
  readonly cleared: boolean
}

export class EarlierFindings {
  readonly #session: Session
  readonly #keep: string | undefined
  readonly #outcomes: Outcome[] = []
  /** The findings whose kept copy has been seen. The children of a split share one, although only one may differ. */
  readonly #confirmed = new Set<string>()

  constructor(session: Session, keep: string | undefined) {
    this.#session = session
    this.#keep = keep
  }

  /** Must precede the shard's comparison, which can clear or replace the finding. */
  async read(shard: number): Promise<InconsistencyDocument | undefined> {
    const { findings } = await requestJson<ConsistencyDocument>(this.#session, '/admin/consistency')
    return findings.find((finding) => finding.shard === shard)
  }

  /** Records what the comparison did to the finding. Resolves with false if the kept copy may be gone. */
  async reconcile(earlier: InconsistencyDocument, comparison: ComparisonDocument): Promise<boolean> {
    if (comparison.state === 'incomplete' || comparison.skipped.length > 0) return true
    const cleared = comparison.state === 'equal'
    // The run may be interrupted before its report.
    const notice = `shard ${earlier.shard}: cleared ${describe(earlier)}`
    if (cleared) await write(this.#session.context.stderr, `${printable(notice)}\n`)
    if (await this.#hasKeptCopy(earlier, comparison)) this.#confirmed.add(describe(earlier))
    const isIntact = this.#isIntact(earlier)
    if (cleared || !isIntact) this.#outcomes.push({ ...earlier, cleared })
    return isIntact
  }

  /** Accepts the finding that this run has just recorded, which a child inherits if the shard splits during its repair. */
  async confirm(shard: number): Promise<void> {
    const current = await this.read(shard)
    if (current !== undefined) this.#confirmed.add(describe(current))
  }

  report(): (Finding & Outcome)[] {
    return this.#outcomes.map((outcome) => {
      const ok = outcome.cleared && this.#isIntact(outcome)
      const detail = [
        ok
          ? `cleared ${describe(outcome)}; the replicas are equal now, but a differing copy may have been lost`
          : `not repaired: the copy on ${this.#keep} may have been overwritten since ${describe(outcome)}`,
        ...(outcome.replaced.length === 0 ? [] : [`the shard is no longer on ${outcome.replaced.join(', ')}`]),
        'check the data against your application or a backup',
      ].join('; ')
      return { what: `shard ${outcome.shard}`, ok, detail, ...outcome }
    })
  }

  #isIntact(earlier: InconsistencyDocument): boolean {
    const keep = this.#keep
    if (keep === undefined || !earlier.groups.flat().includes(keep)) return true
    return !earlier.replaced.includes(keep) && this.#confirmed.has(describe(earlier))
  }

  /** Whether the kept replica equals none that it differed from, or has been the source of an interrupted repair. */
  async #hasKeptCopy({ shard, groups }: InconsistencyDocument, { replicas }: ComparisonDocument): Promise<boolean> {
    const kept = replicas.find(({ store }) => store === this.#keep)
    if (kept === undefined) return false
    const others = groups.filter((stores) => !stores.includes(kept.store)).flat()
    if (!replicas.some(({ store, hash }) => hash === kept.hash && others.includes(store))) return true
    const path = `/admin/shards/${shard}/rebuild?keep=${encodeURIComponent(kept.store)}`
    return (await requestJson<RebuildDocument>(this.#session, path)).state !== 'idle'
  }
}

function describe({ foundAt, groups }: InconsistencyDocument): string {
  return `the finding of ${foundAt} (${groups.map((stores) => stores.join(', ')).join(' | ')})`
}

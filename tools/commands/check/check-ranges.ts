/** `flotilla check ranges`: checks key coverage, leaders and replicas, and that all stores have the same shard map. */

import { sleep } from '../../../src/base/index.ts'
import { callAdmin } from '../../cli/admin.ts'
import { CliError, displayBound, type Session } from '../../cli/index.ts'
import { clusterMembers } from '../../cli/members.ts'
import { allShards, boundBytes, inKeyOrder, type ShardRange } from '../../cli/shard-ranges.ts'
import { type Finding, finding } from './check-finding.ts'

const ATTEMPTS_MAX = 10
const PAUSE_MS = 300
const UNREACHABLE_RETRY_MS = 3_000
const NO_ADDRESS = 'was not checked, because it has no address; add the URL of its mounted gateway to --endpoint'

/**
 * Shards can change during the check, so a problem is reported only if every attempt fails. A store that does not
 * respond is retried only briefly, because each attempt would wait for its timeout.
 */
export async function checkRanges(session: Session): Promise<readonly Finding[]> {
  const { clock } = session.context
  const startMs = clock.nowMs()
  const unreachable = new Map<string, string>()
  for (let attempt = 1; ; attempt++) {
    const { findings, mapsDiffer } = await checkOnce(session, unreachable)
    if (attempt === ATTEMPTS_MAX || findings.every(({ ok }) => ok)) return findings
    if (clock.nowMs() - startMs < UNREACHABLE_RETRY_MS) unreachable.clear()
    if (unreachable.size > 0 && !mapsDiffer) return findings
    await sleep(clock, PAUSE_MS)
  }
}

/** Skips the stores in `unreachable`, and adds those that fail to it, with their error messages. */
async function checkOnce(
  session: Session,
  unreachable: Map<string, string>,
): Promise<{ findings: readonly Finding[]; mapsDiffer: boolean }> {
  const members = await clusterMembers(session)
  const all = await allShards(session.client)
  const data = all.filter(({ start }) => start !== undefined)
  const stores = new Set(members.map(({ store }) => store))
  const disagreeing: string[] = []
  const expected = mapText(all)
  let mapsDiffer = false
  for (const { store, endpoint } of members) {
    if (unreachable.has(store)) continue
    try {
      if (endpoint === undefined) disagreeing.push(`${store} ${NO_ADDRESS}`)
      else if (mapText(await allShards(session.clientAt(endpoint))) !== expected) {
        mapsDiffer = true
        disagreeing.push(`${store} has a different shard map`)
      }
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      unreachable.set(store, `${store}: ${error.message}`)
    }
  }
  const findings = [
    finding('coverage', coverageProblems(data), `${data.length} shards cover every key once`),
    finding(
      'leaders',
      all.filter(({ leader }) => leader === null).map(({ id }) => `shard ${id} has no leader`),
      `all ${all.length} shards have a leader`,
    ),
    finding('replicas', replicaProblems(all, stores), 'the replicas of each shard are on distinct, known stores'),
    finding('agreement', [...unreachable.values(), ...disagreeing], `${members.length} stores have the same map`),
    ...(await healthFindings(session)),
  ]
  return { findings, mapsDiffer }
}

/** The findings of the health model. */
async function healthFindings({ client }: Session): Promise<Finding[]> {
  const { findings = [] } = (await callAdmin(client, (admin) => admin.status())).document
  return findings.map(({ code, severity, message }) => ({ what: code, ok: severity === 'info', detail: message }))
}

/** Lists gaps, overlaps and empty ranges in key order. */
export function coverageProblems(shards: readonly ShardRange[]): readonly string[] {
  const sorted = inKeyOrder(shards)
  const problems: string[] = []
  const [first] = sorted
  if (first === undefined) return ['there are no data shards']
  if (first.start !== '') problems.push(`keys below ${displayBound(first.start)} belong to no shard`)
  for (const [position, shard] of sorted.entries()) {
    const next = sorted[position + 1]
    const end = shard.end ?? null
    if (end !== null && Buffer.compare(boundBytes(shard.start ?? ''), boundBytes(end)) >= 0)
      problems.push(`shard ${shard.id} is empty: from ${displayBound(shard.start)} to ${displayBound(end)}`)
    if (next === undefined) {
      if (end !== null) problems.push(`keys from ${displayBound(end)} on belong to no shard`)
      continue
    }
    const order = end === null ? 1 : Buffer.compare(boundBytes(end), boundBytes(next.start ?? ''))
    if (order < 0) problems.push(`keys from ${displayBound(end)} to ${displayBound(next.start)} belong to no shard`)
    if (order > 0) problems.push(`shards ${shard.id} and ${next.id} overlap`)
  }
  return problems
}

function replicaProblems(shards: readonly ShardRange[], stores: ReadonlySet<string>): readonly string[] {
  return shards.flatMap(({ id, replicas }) => {
    const names = replicas.map(({ store }) => store)
    const unknown = names
      .filter((store) => !stores.has(store))
      .map((store) => `shard ${id} has a replica on unknown store ${store}`)
    const twice = new Set(names).size < names.length ? [`shard ${id} has two replicas on one store`] : []
    return names.length === 0 ? [`shard ${id} has no replica`] : [...unknown, ...twice]
  })
}

/** Serialises the fields that all stores must agree on. Leaders and sizes change too often to compare. */
function mapText(shards: readonly ShardRange[]): string {
  const lines = shards.map(({ id, start, end, epoch, replicas }) =>
    JSON.stringify([id, start, end, epoch, replicas.map(({ store, role }) => `${store} ${role}`).sort()]),
  )
  return lines.sort().join('\n')
}

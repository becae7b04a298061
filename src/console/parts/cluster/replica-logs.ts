/** Compares the Raft logs of a shard's replicas on a common scale. Each store is queried separately. */

import type { Client } from '../../api/client.ts'
import { Failure } from '../../api/client.ts'
import type { Shard } from '../../api/shapes.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import type { Palette } from '../charts/palette.ts'
import { storeLink } from '../components.ts'
import { bytes } from '../format.ts'
import { table } from '../table.ts'

interface LogEntry {
  readonly index: number
  readonly term: number
  readonly type: string
  readonly bytes: number
}

/** The response of `GET /debug/raft/{shard}`. */
export interface ReplicaDetails {
  readonly store: string
  readonly role: string
  readonly term: number
  readonly firstIndex: number
  readonly lastIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly flushedIndex: number
  readonly logBytes: number
  /** The last entries. Absent in older releases. */
  readonly logTail?: readonly LogEntry[]
}

/** Omits unreachable replicas, which the member table already shows. */
export async function loadReplicas(client: Client, shard: Shard | undefined): Promise<readonly ReplicaDetails[]> {
  if (shard === undefined) return []
  const requests = shard.replicas.map(({ store }) =>
    client
      .json<{ replica: ReplicaDetails }>(`debug/raft/${shard.id}?store=${encodeURIComponent(store)}`)
      .catch((error: unknown) => {
        // A permission error applies to all stores, so report it.
        if (error instanceof Failure && error.status === 403) throw error
        return undefined
      }),
  )
  return (await Promise.all(requests)).flatMap((response) => (response === undefined ? [] : [response.replica]))
}

export function replicaLogs(replicas: readonly ReplicaDetails[], palette: Palette): Child {
  if (replicas.length === 0) return h('p.empty', 'No replica is reachable.')
  const lowest = Math.min(...replicas.map(({ firstIndex }) => firstIndex))
  const highest = Math.max(lowest + 1, ...replicas.map(({ lastIndex }) => lastIndex))
  return table<ReplicaDetails>(
    [
      { name: 'Store', cell: ({ store }) => [palette.swatch(store), storeLink(store)] },
      { name: 'Role', cell: ({ role }) => role },
      { name: 'Kept', cell: ({ firstIndex, lastIndex }) => retainedText(firstIndex, lastIndex), isNumber: true },
      { name: 'Committed', cell: ({ commitIndex }) => commitIndex, isNumber: true },
      { name: 'Applied', cell: ({ appliedIndex }) => appliedIndex, isNumber: true },
      { name: 'Flushed', cell: ({ flushedIndex }) => flushedIndex, isNumber: true },
      { name: 'Log', cell: ({ logBytes }) => bytes(logBytes), isNumber: true },
      { name: `Index ${lowest} to ${highest}`, cell: (replica) => logBar(replica, lowest, highest) },
    ],
    replicas,
    { label: 'Logs', key: ({ store }) => store },
  )
}

/** Shows the last entries of the leader, or else of any reachable replica. */
export function logTail(replicas: readonly ReplicaDetails[]): Child {
  const reference = replicas.find(({ role }) => role === 'leader') ?? replicas[0]
  const entries = [...(reference?.logTail ?? [])].reverse()
  return table<LogEntry>(
    [
      { name: 'Index', cell: ({ index }) => index, isNumber: true },
      { name: 'Term', cell: ({ term }) => term, isNumber: true },
      { name: 'Type', cell: ({ type }) => type },
      { name: 'Bytes', cell: (entry) => bytes(entry.bytes), isNumber: true },
      { name: 'Committed', cell: ({ index }) => (index <= (reference?.commitIndex ?? 0) ? 'yes' : 'not yet') },
    ],
    entries,
    { label: 'Last entries', key: ({ index }) => index, empty: 'The log is empty: all entries have been compacted.' },
  )
}

function retainedText(firstIndex: number, lastIndex: number): string {
  return lastIndex < firstIndex ? 'nothing' : `${firstIndex} – ${lastIndex}`
}

function logBar(
  { firstIndex, lastIndex, commitIndex, flushedIndex }: ReplicaDetails,
  lowest: number,
  highest: number,
): VirtualNode {
  const at = (index: number): number => (100 * (index - lowest)) / (highest - lowest)
  const segment = (name: string, from: number, to: number): VirtualNode =>
    h('i', { class: name, style: { left: `${at(from)}%`, width: `${Math.max(0, at(to) - at(from))}%` } })
  return h(
    'span.log',
    { title: 'dark: flushed, middle: committed, light: not yet committed' },
    segment('kept', firstIndex, lastIndex),
    segment('committed', firstIndex, Math.min(commitIndex, lastIndex)),
    segment('flushed', firstIndex, Math.max(firstIndex, Math.min(flushedIndex, lastIndex))),
  )
}

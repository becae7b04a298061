/** Response headers that identify where a single-key request was served. */
import type { Served } from '../../router/index.ts'

export function addServedHeaders(headers: string[], { shard, epoch, leader, routeMs, raftMs, applyMs }: Served): void {
  headers.push(
    'Flotilla-Shard',
    String(shard),
    'Flotilla-Epoch',
    `${epoch.membership}.${epoch.range}`,
    'Server-Timing',
    `route;dur=${milliseconds(routeMs)}, raft;dur=${milliseconds(raftMs)}, apply;dur=${milliseconds(applyMs)}`,
  )
  if (leader !== undefined) headers.push('Flotilla-Leader', printable(leader))
}

/** Prevents header injection through a configured store id. */
export function printable(text: string): string {
  return /^[\x21-\x7e]*$/.test(text) ? text : text.replace(/[^\x21-\x7e]/g, '?')
}

/** `.007` for 7; nothing for 0. */
const THOUSANDTHS = Array.from({ length: 1000 }, (_, part) => String(part / 1000).slice(1))

/** Formats with microsecond precision. V8 caches integer strings, but formats fractions slowly. */
function milliseconds(duration: number): string {
  const microseconds = Math.max(0, Math.round(duration * 1000))
  return `${Math.trunc(microseconds / 1000)}${THOUSANDTHS[microseconds % 1000]}`
}

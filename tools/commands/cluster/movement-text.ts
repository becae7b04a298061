/** Formats the progress of a repair, decommission or rebalance. */
import type { MovementDocument } from '../../../src/gateway/documents/index.ts'
import { printable, shortBytes } from '../../cli/index.ts'
import { timeLeftSuffix } from '../../cli/remaining-time.ts'

export function progressText({ bytesLeft, replicasLeft, bytesPerSecond, secondsLeft }: MovementDocument): string {
  const replicas = `${replicasLeft} ${replicasLeft === 1 ? 'replica' : 'replicas'}`
  const rate = bytesPerSecond === null ? '' : `, ${shortBytes(bytesPerSecond)}/s`
  return `${shortBytes(bytesLeft)} in ${replicas} to move${rate}${secondsLeft === null ? '' : timeLeftSuffix(secondsLeft)}`
}

/** Rows for `formatDetails`. */
export function movementRows(name: string, movement: MovementDocument): [string, string][] {
  const { obstacle, limit } = movement
  const rows: [string, string][] = [[printable(name), progressText(movement)]]
  if (obstacle !== null) rows.push(['  obstacle', printable(obstacle)])
  if (limit !== null) rows.push(['  limit', printable(limit.message)])
  return rows
}

/**
 * Reads the CPU time of a process group from `/proc`, so that budgets are independent of machine load. Undefined
 * outside Linux.
 */
import { readdirSync, readFileSync } from 'node:fs'

/** What `/proc` counts in: a hundredth of a second on every machine that Node runs on. */
const MS_PER_TICK = 10
/** Field positions in `/proc/PID/stat`, counted after the parenthesised name. */
const GROUP_FIELD = 2
const TIME_FIELDS = [11, 12, 13, 14]

/** The group's CPU time in milliseconds. Exited members count only once they are reaped. */
export function groupProcessorMs(leader: number): number | undefined {
  let names: readonly string[]
  try {
    names = readdirSync('/proc')
  } catch {
    // Not Linux.
    return undefined
  }
  let ticks = 0
  for (const name of names) {
    if (name < '0' || name > '9:') continue
    const fields = statFields(name)
    if (fields === undefined || Number(fields[GROUP_FIELD]) !== leader) continue
    for (const field of TIME_FIELDS) ticks += Number(fields[field] ?? 0)
  }
  return ticks * MS_PER_TICK
}

function statFields(pid: string): string[] | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  } catch {
    // The process exited after it was listed.
    return undefined
  }
}

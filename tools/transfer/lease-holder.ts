/**
 * The holder of a backup's or mirror's lease, as it is stored. A holder is one run of a command, and has a random id.
 *
 * | field | meaning |
 * |---|---|
 * | `pid` | The process id |
 * | `host` | The host name, followed by the random id |
 * | `owner` | The random `id`, and the `ProcessIdentity`. Optional |
 *
 * A pid alone proves nothing in containers, so it is tested only through `owner`. A stored lease can have the `owner` of
 * a previous holder, which is recognised because its id is not the one in `host`.
 */
import { randomBytes } from 'node:crypto'
import { type ProcessIdentity, parseProcessIdentity, processState, thisProcess } from '../../src/storage/index.ts'

export interface LeaseHolder {
  readonly pid: number
  readonly host: string
  readonly owner?: (ProcessIdentity & { readonly id: string }) | undefined
}

/** Marks a free lease. No process has this pid. */
const RELEASED_PID = 2 ** 31 - 1

export function newHolder(): LeaseHolder {
  const owner = { id: randomBytes(8).toString('hex'), ...thisProcess() }
  return { pid: owner.pid, host: labelOf(owner), owner }
}

/** Replaces the holder in a file that outlives its lease. */
export function noHolder(): LeaseHolder {
  return { pid: RELEASED_PID, host: thisProcess().host, owner: undefined }
}

export function isSameHolder(stored: LeaseHolder | undefined, own: LeaseHolder): boolean {
  return stored?.host === own.host
}

/** True only with proof that the holder has released the lease or exited. */
export function isGone(holder: LeaseHolder): boolean {
  const identity = identityOf(holder)
  return holder.pid === RELEASED_PID || (identity !== undefined && processState(identity) === 'exited')
}

/** True if the holder has this host name and is not known to run, as after the restart of a container. */
export function mayBeGone(holder: LeaseHolder): boolean {
  const identity = identityOf(holder)
  if ((identity ?? holder).host !== thisProcess().host) return false
  return identity === undefined || processState(identity) === 'unknown'
}

function identityOf({ host, owner }: LeaseHolder): ProcessIdentity | undefined {
  return owner && labelOf(owner) === host ? parseProcessIdentity({ ...owner }) : undefined
}

function labelOf({ host, id }: NonNullable<LeaseHolder['owner']>): string {
  return `${host} (run ${id})`
}

/** An advisory writer lease: a JSON file that names a process, which renews it by touching the file. */
import { CliError, EXIT } from '../cli/index.ts'
import { isGone, type ProcessName, thisProcess } from '../cli/other-process.ts'
import { readJson } from './metadata-file.ts'
import type { Storage } from './storage/storage.ts'

const LEASE_MS = 30_000

/** `id` distinguishes writers with the same host name and pid, such as two containers. */
type Holder = ProcessName & { readonly id?: string }

/** Rejects with CliError if another live process holds the lease. */
export async function requireFreeLease(folder: Storage, name: string, nowMs: number): Promise<void> {
  const holder = await readJson<Holder>(folder, name)
  if (holder === undefined || isGone(holder)) return
  // A renewal far in the future comes from a wrong clock, and must not block backups until then.
  if (Math.abs(nowMs - ((await folder.modifiedMs(name)) ?? 0)) > LEASE_MS) return
  const message = `process ${holder.pid} on ${holder.host} is writing a backup to ${folder.location}`
  const hint = `use another location, or retry ${LEASE_MS / 1000} seconds after that process has stopped`
  throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', message, [], hint)
}

/** Rejects with CliError if this process no longer holds the lease. */
export async function renewLease(folder: Storage, name: string, id?: string): Promise<void> {
  const holder = await readJson<Holder>(folder, name)
  const { pid, host } = thisProcess()
  if (holder?.pid !== pid || holder.host !== host || holder.id !== id)
    throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', `another process has taken over or deleted ${folder.location}`)
  await folder.touch(name)
}

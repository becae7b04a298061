/**
 * An advisory writer lease: a JSON file that names a process, which renews it by rewriting the file. Its age is measured
 * by the storage's clock, because the clocks of the writers may differ from that and from each other.
 */
import { randomUUID } from 'node:crypto'
import { CliError, EXIT } from '../cli/index.ts'
import { isGone, type ProcessName, thisProcess } from '../cli/other-process.ts'
import { readJson } from './metadata-file.ts'
import { type Storage, StorageError } from './storage/storage.ts'

const LEASE_MS = 30_000

/** `id` distinguishes writers with the same host name and pid, such as two containers. */
type Holder = ProcessName & { readonly id?: string }

/** Rejects with CliError if another live process holds the lease. `localMs` is used only on a full disk. */
export async function requireFreeLease(folder: Storage, name: string, localMs: number): Promise<void> {
  const holder = await readJson<Holder>(folder, name)
  if (holder === undefined || isGone(holder) || (await hasExpired(folder, name, localMs))) return
  const message = `process ${holder.pid} on ${holder.host} is writing a backup to ${folder.location}`
  const hint = `use another location, or retry ${LEASE_MS / 1000} seconds after that process has stopped`
  throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', message, [], hint)
}

/** The order of the reads ensures that a slow request cannot make a live lease appear expired. */
async function hasExpired(folder: Storage, name: string, localMs: number): Promise<boolean> {
  const beforeMs = await storageTimeMs(folder, localMs)
  const renewedMs = await folder.modifiedMs(name)
  if (renewedMs === undefined) return true
  if (renewedMs <= beforeMs) return beforeMs - renewedMs > LEASE_MS
  // A renewal far in the future comes from a clock that was corrected since, and must not block backups until then.
  return renewedMs - (await storageTimeMs(folder, localMs)) > LEASE_MS
}

/** Returns the time of a new, empty file. The `Date` header of a response may come from a proxy. */
async function storageTimeMs(folder: Storage, localMs: number): Promise<number> {
  const probe = `clock-${randomUUID()}`
  try {
    await folder.write(probe, '')
  } catch (error) {
    // An abandoned backup that has filled the disk must remain deletable.
    if (error instanceof StorageError && error.code === 'DISK_FULL') return localMs
    throw error
  }
  const timeMs = await folder.modifiedMs(probe).finally(() => folder.remove(probe))
  if (timeMs !== undefined) return timeMs
  throw new StorageError(EXIT.unavailable, 'UNAVAILABLE', `${folder.location} reports no time for a new file`)
}

/** Rejects with CliError if this process no longer holds the lease. */
export async function renewLease(folder: Storage, name: string, id?: string): Promise<void> {
  await requireHolder(folder, name, id)
  await folder.touch(name)
  // The lease may have expired while the renewal was delayed.
  await requireHolder(folder, name, id)
}

async function requireHolder(folder: Storage, name: string, id: string | undefined): Promise<void> {
  const holder = await readJson<Holder>(folder, name)
  const { pid, host } = thisProcess()
  if (holder?.pid !== pid || holder.host !== host || holder.id !== id)
    throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', `another process has taken over or deleted ${folder.location}`)
}

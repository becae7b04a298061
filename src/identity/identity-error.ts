/** The messages describe both processes of a conflict, so that the operator can find the unexpected one. */
import { IdentityError, type ProcessInfo, type StoreInstance } from '../protocol/index.ts'

const ONE_ID_EACH =
  'Stop one of them, or use a different store.id. Clusters that share a broker must have different cluster.id values'

/** `other` is undefined if the running instance did not identify itself. */
export function alreadyRunningError(
  self: StoreInstance,
  cluster: string,
  other: StoreInstance | undefined,
): IdentityError {
  const holder = other === undefined ? 'a process that did not identify itself' : describe(other.processInfo)
  const message = `store ${self.store} of cluster ${cluster} runs already: ${holder}. This instance (${describe(self.processInfo)}) is exiting without joining the cluster. ${ONE_ID_EACH}`
  return new IdentityError('STORE_LOCKED', message)
}

/** Two running instances discovered each other, and this one lost. */
export function supersededError(self: StoreInstance, cluster: string, other: StoreInstance): IdentityError {
  const message = `two processes ran as store ${self.store} of cluster ${cluster}. This one (${describe(self.processInfo)}) is exiting, superseded by ${describe(other.processInfo)}. ${ONE_ID_EACH}`
  return new IdentityError('STORE_LOCKED', message)
}

/** Peers have seen a later generation of this same process. */
export function rolledBackError(self: StoreInstance): IdentityError {
  const message =
    `store ${self.store} was rolled back while running, for example by a VM snapshot restore (${describe(self.processInfo)}). It may have lost votes and log entries, so it is shutting down. ` +
    'Restart it to rebuild its replicas from the other stores'
  return new IdentityError('STORE_MISMATCH', message)
}

/** An unsafe recovery excluded this store, and any writes that only its directory has. */
export function fencedError(self: StoreInstance, { processInfo }: StoreInstance): IdentityError {
  const { host, directory } = self.processInfo
  const message =
    `store ${self.store} was permanently fenced by a recovery at ${new Date(processInfo.sinceMs).toISOString()}. ${directory} on ${host} is unchanged, but cannot rejoin the cluster. ` +
    'To search it for lost writes, see docs/operations/recovery.md. To reuse this machine, start with an empty directory and a new store.id'
  return new IdentityError('STORE_MISMATCH', message)
}

/** Explains why the directory's replicas must be rebuilt. `newest` is the latest known instance. */
export function rollbackReason({ host, directory }: ProcessInfo, newest: StoreInstance): string {
  return `${directory} on ${host} is an older copy of the data of store ${newest.store}, which later ran as ${describe(newest.processInfo)}`
}

function describe({ host, directory, pid, sinceMs }: ProcessInfo): string {
  const data = directory === '' ? 'with its data in memory' : `with the data in ${directory}`
  return `process ${pid} on ${host}, since ${new Date(sinceMs).toISOString()}, ${data}`
}

/**
 * Documents the codes of storage, transport and broker failures. They appear in logs and when a process exits, but
 * never in the response to a request. Codes that requests can also return are in `error-table.ts`.
 */
import type { ErrorMeaning } from './error-table.ts'

export const PROCESS_ERRORS = {
  STORE_MISMATCH: {
    title: 'The data directory does not match this store',
    explanation:
      'The directory belongs to another store or cluster, is not a data directory, holds an unfinished restore, or is not the one that the cluster has registered for this store id. `openStore` and `createCluster` also reject a directory that needs the votes of stores that they do not run.',
    cure: 'Check the store id, cluster id and data directory. Start the members of a replicated cluster with `startStore` or `flotilla start`. If the data is lost or outdated, see docs/operations/failures.md.',
  },
  UNSUPPORTED_VERSION: {
    title: 'Unsupported data format',
    explanation: 'The stored data or snapshot has a format that this release cannot read.',
    cure: 'Run the release that wrote the data, or a newer one; see docs/operations/upgrades.md.',
  },
  DAMAGED: {
    title: 'Corrupt data',
    explanation: 'Stored data failed an integrity check.',
    cure: 'Check the disk, and see docs/operations/failures.md for rebuilding the replicas.',
  },
  SNAPSHOT_DAMAGED: {
    title: 'Corrupt Raft snapshot',
    explanation: 'A Raft snapshot is incomplete or failed an integrity check.',
    cure: 'The leader sends it again. If the error repeats, check the disks of both stores.',
  },
  IO_ERROR: {
    title: 'I/O error',
    explanation: 'The operating system reported a failure while reading or writing the data directory.',
    cure: 'Check the disk, the file system and the permissions of the directory, then restart the store.',
  },
  ENGINE_UNAVAILABLE: {
    title: 'Storage engine unavailable',
    explanation: 'The package for the configured storage engine is missing or incompatible.',
    cure: 'Install the package named in the message.',
  },
  NO_STATE: {
    title: 'No replica state',
    explanation: 'A Raft snapshot was requested from a replica that has no stored state.',
    cure: 'If the error repeats, report it with the output of `flotilla debug bundle`.',
  },
  CANCELLED: {
    title: 'Raft snapshot cancelled',
    explanation: 'The transfer of a Raft snapshot was cancelled before it completed.',
    cure: 'No action is needed. The leader sends a new snapshot if one is still required.',
  },
  BAD_ID: {
    title: 'Invalid identifier',
    explanation: 'A cluster id, store id or incarnation contains characters that the transport does not allow.',
    cure: 'Correct the identifier named in the message.',
  },
  BAD_OPTIONS: {
    title: 'Invalid transport settings',
    explanation: 'The transport settings are invalid or contradictory, or name a file that cannot be read.',
    cure: 'Correct the setting named in the message.',
  },
  AUTH_FAILED: {
    title: 'Broker authentication failed',
    explanation: 'The NATS server rejected the credentials.',
    cure: 'Compare the credentials in the transport settings with the configuration of the NATS server.',
  },
  TLS_FAILED: {
    title: 'TLS connection to the broker failed',
    explanation: 'The TLS handshake failed, or the NATS server does not offer the required encryption.',
    cure: 'Check transport.tls, and the certificate and host name of the NATS server.',
  },
  NO_BROKER: {
    title: 'No broker',
    explanation: 'None of the NATS servers responded.',
    cure: 'Check the server addresses, and that a NATS server is running.',
  },
  NO_CLUSTER: {
    title: 'No cluster',
    explanation: 'The NATS server is reachable, but no store responded through it.',
    cure: 'Check that the stores are running and use this NATS server.',
  },
  SEVERAL_CLUSTERS: {
    title: 'Several clusters',
    explanation: 'Stores of more than one cluster responded through the NATS server.',
    cure: 'Specify the cluster id.',
  },
  ADDRESS_IN_USE: {
    title: 'Broker address in use',
    explanation: 'The embedded broker cannot listen because another process uses its port.',
    cure: 'Stop that process, or configure another port.',
  },
  ADDRESS_NOT_AVAILABLE: {
    title: 'Broker address not available',
    explanation: 'The address of the embedded broker does not belong to this machine.',
    cure: 'Configure a local address.',
  },
  LISTEN_FAILED: {
    title: 'The broker cannot listen',
    explanation: 'The operating system did not allow the embedded broker to listen on its address.',
    cure: 'Correct the cause named in the message.',
  },
} as const satisfies Readonly<Record<string, Pick<ErrorMeaning, 'title' | 'explanation' | 'cure'>>>

export function isProcessErrorCode(text: string): text is keyof typeof PROCESS_ERRORS {
  return Object.hasOwn(PROCESS_ERRORS, text)
}

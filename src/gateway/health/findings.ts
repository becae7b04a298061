/** The kinds of findings. docs/operations/health.md explains each. */
import type { FindingDocument } from '../documents/index.ts'

type Kind = readonly [severity: FindingDocument['severity'], advice: string]

export const FINDINGS = {
  isolated: [
    'critical',
    "Ask another store with `flotilla status -e ADDRESS`, and check this host's network and the brokers' routes.",
  ],
  'cluster-conflict': [
    'critical',
    'Both clusters keep their data. Stop the stores of the unwanted one, move their directories aside, and start them with `cluster.join: true`. See docs/operations/cluster-identity.md.',
  ],
  'store-outdated': ['warning', 'Stop that store, and start it on this release with its existing data.'],
  'lone-founder': ['warning', "Set `cluster.join: true` in that store's configuration, and restart it."],
  'store-unreachable': ['warning', 'Start the store again, with its existing data.'],
  'shard-leaderless': ['critical', "Start a majority of the shard's stores."],
  'under-replicated': ['warning', 'Add stores until there is one for each replica, or lower `placement.replicas`.'],
  'driver-unreachable': [
    'warning',
    'Reads and writes go on. Look again in a few seconds; if it lasts, see whether the stores that hold shard 1 reach each other.',
  ],
  'zone-majority': ['warning', 'The placement driver spreads the replicas if the other zones have space.'],
  'decommission-blocked': [
    'warning',
    'It continues once the obstacle is removed, for example by adding a store. `flotilla store recommission STORE` cancels it.',
  ],
  'leader-zone-unknown': [
    'info',
    'Correct the setting, or label the stores with `flotilla store label STORE zone=ZONE`.',
  ],
  'settings-differ': [
    'info',
    '`flotilla config get NAME` shows the value in force. Give every store the same value, and restart those that change.',
  ],
  'format-pending': [
    'info',
    'Upgrade, start or decommission each store that it waits for. The cluster then adopts the format by itself.',
  ],
  'weight-invalid': ['info', 'Correct the label with `flotilla store label STORE weight=NUMBER`.'],
  'disk-stalled': [
    'critical',
    'Check the volume and the kernel log. The store hands over its shards, and recovers when the disk does.',
  ],
  'disk-full': ['critical', 'Free space, enlarge the volume or delete keys.'],
  'replica-corrupt': [
    'critical',
    'The replicas are rebuilt from their peers. `flotilla events --type corruption_detected` shows the cause. Unless it is a rollback, check the disk.',
  ],
  'replicas-differ': [
    'critical',
    'Keep their stores running. List the keys with `flotilla check consistency`, choose the right store, and add `--repair --keep STORE`.',
  ],
  'apply-stalled': [
    'warning',
    "The store's storage engine is too slow for the writes. Check the volume's latency, write less, or close snapshots and backups.",
  ],
  'snapshots-failing': [
    'warning',
    'Replicas cannot be added or repaired. `flotilla events --type snapshot_failed` shows the reasons.',
  ],
  'restart-required': [
    'warning',
    'Restart the store, or the application that embeds it. Until then, it runs the previous build, and cannot replace its machine process.',
  ],
  'machine-failing': ['warning', "The store's log has the cause. Fix the machine, or the commands that it receives."],
  'certificate-expiring': ['warning', 'Replace the certificate, and reload or restart the process.'],
  'certificate-expired': ['critical', 'Replace the certificate, and reload or restart the process.'],
  'certificate-not-yet-valid': [
    'critical',
    "Check the host's clock. If it is right, replace the certificate, and reload or restart the process.",
  ],
  'tokens-missing': [
    'warning',
    'Give it the same `gateway.tokens`, and reload or restart it. If this is intended, set `gateway.allowAnonymous: true`.',
  ],
  'broker-open': [
    'warning',
    'Give every store, gateway and native client the same `transport.token`, or a user and password, and let the broker require it. An embedded broker does so once its store restarts.',
  ],
  'tokens-waived': [
    'info',
    'Its clients have full access. Unless this is intended, give it the same `gateway.tokens`.',
  ],
  'slow-network': ['warning', "Check that each store can reach a nearby broker, and the brokers' routes."],
  'backup-stale': ['warning', 'Check the backup process and its storage.'],
  'feed-failing': ['warning', "Check the broker's permissions and the feed's stream. The feed resumes by itself."],
  'feed-lagging': ['warning', "Check the feed's stream. The feed catches up by itself."],
  'peer-unreachable': ['info', "If it lasts, check the network between the stores and the brokers' routes."],
  'broker-failover': ['info', 'Check that broker and its routes.'],
  'messages-lost': ['info', "If it lasts, check the network and the brokers' logs."],
  'memory-pressure': ['info', 'If it lasts, send fewer large requests at once, or raise `store.memoryBytes`.'],
} as const satisfies Readonly<Record<string, Kind>>

export type FindingCode = keyof typeof FINDINGS

const OF_NEWER_RELEASE: Kind = ['warning', 'Ask that store with `flotilla status -e ADDRESS`.']

/** `advice` replaces the general advice of the kind. */
export function finding(code: string, subject: string, message: string, advice?: string): FindingDocument {
  const [severity, general] = Object.hasOwn(FINDINGS, code) ? FINDINGS[code as FindingCode] : OF_NEWER_RELEASE
  return { code, severity, subject, message, advice: advice ?? general }
}

/**
 * The runbook: the impact of each alert and the steps to resolve it, most likely cause first. The texts are Markdown,
 * with links relative to docs/operations.
 */
import type { AlertName } from './alerts.ts'

export interface Runbook {
  readonly meaning: string
  readonly steps: readonly string[]
}

const LOST = '[failures.md](failures.md#when-something-is-lost)'

const FINDING_STEPS = [
  'Run `flotilla status`, which prints each finding with its advice.',
  'Look up the code in [health.md](health.md#findings), and check `flotilla events` for its cause.',
]

export const RUNBOOK: Readonly<Record<AlertName, Runbook>> = {
  FlotillaStoreUnreachable: {
    meaning:
      'The process is down, hung or unreachable from Prometheus. With three replicas, shards tolerate the loss of one store and become unavailable if two are lost.',
    steps: [
      'Run `flotilla status` against another store. If the cluster can reach this store, check the scrape job: address, certificate, and a token with the `read` role.',
      'Check that the process is running. If it exited, look for `disk_full` or `store_failed` at the end of its log (`journalctl -u flotilla`, `kubectl logs --previous`).',
      'Restart it with the same data directory. It catches up automatically.',
      `If the machine or disk is permanently lost, its replicas are rebuilt on other stores after \`placement.downAfter\`. Add a store with a new id and decommission the old one. See ${LOST}.`,
    ],
  },
  FlotillaStoreMissing: {
    meaning:
      'The cluster has more stores than Prometheus scrapes. A store was never added as a target, or has dropped out of service discovery, for example because its pod cannot be scheduled.',
    steps: [
      'Run `flotilla status` to list unreachable stores, and follow [FlotillaStoreUnreachable](#flotillastoreunreachable) for each.',
      'If all are reachable, compare `flotilla store ls` with the Prometheus targets and add the missing ones.',
      'Remove a permanently lost store with `flotilla store decommission ID -y`. It remains a member until then.',
    ],
  },
  FlotillaNotWatched: {
    meaning:
      'The whole cluster is down, or the scrape configuration is wrong. Alerts that depend on metrics cannot fire.',
    steps: [
      'Run `flotilla status`. If no store responds, check the machines and the broker.',
      'If the cluster is up, open `/targets` in Prometheus. No targets indicates a wrong scrape job, `401` a missing token, and a TLS error a missing `ca_file`.',
    ],
  },
  FlotillaStoreNotReady: {
    meaning: 'Load balancers route requests away from this process to the ones that are ready.',
    steps: [
      '`GET /readyz` on this store lists the reasons, and `flotilla ping` checks the other stores. [Monitoring](monitoring.md#ready-and-healthy) explains each reason.',
      'After a restart, the store needs time to catch up. Follow its progress with `flotilla debug log`.',
      'If the store is isolated, follow [FlotillaBrokerLost](#flotillabrokerlost).',
    ],
  },
  FlotillaGroupsWithoutLeader: {
    meaning: 'The affected shards cannot serve writes or linearizable reads, unless only this store is isolated.',
    steps: [
      'Run `flotilla status` to list leaderless shards and unreachable stores. Start enough stores to give each shard a majority.',
      'If all stores are up, they cannot reach each other. Check the broker and `flotilla events --type quorum_lost,election_lost --since 15m`.',
      'If a shard has permanently lost its majority, follow [recovery.md](recovery.md). `flotilla recover plan` shows the surviving replicas without changing anything.',
    ],
  },
  FlotillaReplicaDamaged: {
    meaning: 'A corrupt replica has stopped. Its shard is served by the other replicas, with reduced redundancy.',
    steps: [
      'Run `flotilla events --type corruption_detected,replica_damaged` to identify the shard and the corrupt data.',
      'The replica is rebuilt from its peers, which resolves the alert. Follow its progress with `flotilla shard show SHARD`.',
      `If \`/readyz\` reports that no other copy exists, preserve the data directory and restore a backup. See ${LOST}.`,
      'Check the disk (`dmesg`, `smartctl`). If corruption recurs, decommission the store and replace the disk.',
    ],
  },
  FlotillaReplicasDiffer: {
    meaning:
      'Replicas of a shard hold different data at the same log index. Reads may be wrong, and an acknowledged write may exist on one store only.',
    steps: [
      'Run `flotilla status` to see the shards and stores. Keep those stores running, and move none of the replicas.',
      'Run `flotilla check consistency` to list the keys, and decide which store is right. The majority can be wrong.',
      'Run `flotilla check consistency --repair --keep STORE --shard SHARD`, which resolves the alert. See [consistency.md](consistency.md#when-replicas-differ).',
    ],
  },
  FlotillaDamageFound: {
    meaning: 'The background scrubber found corrupt data. The affected replicas are rebuilt from other stores.',
    steps: [
      'Run `flotilla events --type damage_found` to see the file and the consequences.',
      'Check the disk (`dmesg`, `smartctl`), and replace it if corruption recurs.',
      'Once the disk is healthy, restart the store to reset the counter and resolve the alert.',
    ],
  },
  FlotillaBrokerLost: {
    meaning:
      'The process cannot reach any other store. Connected stores take over its leaders. If no broker is available, the whole cluster is unavailable but loses no data.',
    steps: [
      'Check that the servers in `transport.servers` are running and reachable from this machine: address, port and firewall.',
      'Check the nats-server log for rejected credentials, an expired certificate or `Slow Consumer`. The last requires a larger `max_pending`; see [deployment.md](deployment.md#three-machines).',
      'No restart is needed. The process reconnects automatically.',
    ],
  },
  FlotillaNoPlacementDriver: {
    meaning: 'Reads and writes continue, but shards are not moved, split or repaired, and no store can join.',
    steps: [
      'Run `flotilla shard show 1` to list the placement replicas. A majority must be running and connected.',
      'If the majority is permanently lost, run `flotilla recover plan` and follow [recovery.md](recovery.md).',
    ],
  },
  FlotillaPlacementDriverSilent: {
    meaning:
      'The store serves from its cached shard map and receives no updates. If the driver cannot reach it either, it is marked down after `placement.downAfter` and its replicas are rebuilt elsewhere.',
    steps: [
      'Find the placement leader with `flotilla status`, and check its load with `flotilla top`.',
      'If only this store is affected, check its broker connection: `flotilla events --type transport_reconnecting --store ID`.',
    ],
  },
  FlotillaRequestsFail: {
    meaning: 'More than 5% of requests return a 5xx status.',
    steps: [
      'Look up the `code` of the responses with `flotilla explain CODE` or in [errors.md](../reference/errors.md).',
      'Run `flotilla status` to find leaderless shards and unreachable stores, the usual causes of `NO_LEADER`, `QUORUM_LOST` and `TIMEOUT`.',
      'For `DISK_FULL`, follow [FlotillaDiskFull](#flotilladiskfull). `INTERNAL` indicates a bug: report it with the output of `flotilla events --type request_failed` and `flotilla debug bundle`.',
    ],
  },
  FlotillaRequestsSlow: {
    meaning: 'The p99 latency exceeds one second. The slow-request log has a breakdown of the slowest requests.',
    steps: [
      'Run `flotilla slow --since 1h` to see whether disk, replication, CPU or network dominates. [Monitoring](monitoring.md#why-was-it-slow) explains the phases.',
      'Run `flotilla history --since 3h` to check for slow syncs, event loop delay and garbage collection pauses.',
      'Look for hot spots with `flotilla hot read`, `flotilla hot write` and `flotilla hot keys`. If the load is even, add a store or [storeless gateways](gateways.md#gateways-without-a-store).',
    ],
  },
  FlotillaDiskFull: {
    meaning:
      'Shards that need this store for a quorum reject writes that add data with `DISK_FULL`. Reads and deletes continue.',
    steps: [
      'Remove unrelated files from the disk. **Delete nothing in the data directory**, except `level.damaged-*` once the store is ready.',
      'Enlarge the disk or add a store. Replicas move automatically; follow them with `flotilla explain STORE`.',
      'Deleting keys frees space in the background. `flotilla store compact STORE --wait` frees it now.',
    ],
  },
  FlotillaDiskFilling: {
    meaning:
      'There is no impact yet. The store stops accepting data when free space falls below `storage.disk.reserve`.',
    steps: [
      'Compare free space with `flotilla store ls`. If only one store is low, look for other users of its disk.',
      'If all are low, add disk space or [stores](scaling.md#more-stores-fewer-stores).',
    ],
  },
  FlotillaDiskSlow: {
    meaning:
      'Every write waits for a quorum of disks. One slow disk out of three has little effect, but two slow down all writes.',
    steps: [
      'Compare stores with `flotilla history sync_p99 --since 3h`. If one is slow, its leaders move away automatically. Check for competing I/O (`iostat -x 5`) and for errors in `dmesg`.',
      'If all are slow, a burst may have exhausted the IOPS or throughput limit of your cloud disks. Use faster disks or batch the writes.',
    ],
  },
  FlotillaLeadersChange: {
    meaning: 'Each election makes a shard unavailable for about a second.',
    steps: [
      'Run `flotilla events --type election_won,quorum_lost --since 30m` to find the affected shards and stores.',
      'If one store is affected, it is probably stalling. Check its CPU, swap and `flotilla history loop_delay_p99,gc_pause_max --since 1h`.',
      'If all are affected, messages are being lost or delayed. Check the broker and the network.',
    ],
  },
  FlotillaApplyingLate: {
    meaning: 'Linearizable reads from this store wait until it has caught up, and a restart takes longer.',
    steps: [
      'Temporary lag is normal after a restart or while receiving replicas. Follow it with `flotilla debug log`.',
      'Persistent lag means that the CPU or disk cannot keep up; see the performance dashboard. Find the busiest shards with `flotilla top` and move some, or add a store.',
    ],
  },
  FlotillaLoopFull: {
    meaning:
      'All Raft groups of a store share one loop. When it is saturated, requests queue and peers may suspect that the store has failed.',
    steps: [
      'Check for uneven load with `flotilla top`. Preview moves with `flotilla rebalance plan`, and start them with `flotilla rebalance run`.',
      'Run `flotilla hot keys`. Splitting cannot spread the load of a single key.',
      'If all stores are busy, add more; a large machine can [run several](scaling.md#several-stores-on-a-machine). [Storeless gateways](gateways.md#gateways-without-a-store) offload HTTP processing.',
    ],
  },
  FlotillaEventLoopLate: {
    meaning: 'The event loop is blocked or short of CPU, which delays requests and heartbeats.',
    steps: [
      'Profile the store with `flotilla debug profile cpu -e URL`.',
      'If the profile is mostly idle, the machine is short of CPU or is swapping. Check other processes and container limits.',
    ],
  },
  FlotillaFilesRunOut: {
    meaning: 'At the limit, the process cannot accept connections or open data files.',
    steps: [
      'Most descriptors are client connections. Identify the clients with `ss -tnp`, and make them reuse connections.',
      'Raise the limit (`LimitNOFILE` under systemd, otherwise `ulimit -n`) and restart the store.',
    ],
  },
  FlotillaFramesMalformed: {
    meaning:
      'An unrelated client is publishing on the subjects of this cluster, or messages are modified in transit. The frames are discarded.',
    steps: [
      'Only users of this cluster may publish on `flotilla.CLUSTER.>`: compare the permissions of the NATS servers with [nats.conf](../../tools/deploy/nats.conf).',
      'Check for another cluster with the same `cluster.id`, and for unsupported old releases in `flotilla store ls`.',
    ],
  },
  FlotillaEventsLost: {
    meaning: 'The event history has gaps. User data is not affected.',
    steps: [
      'Run `flotilla events --type events_dropped,event_output_failed` to identify the output. The usual cause is a slow disk or log collector.',
      'Reduce the volume by setting `observability.events.level` to `info`.',
    ],
  },
  FlotillaHealthCritical: {
    meaning: 'Requests fail, or a store has lost the use of its disk or data.',
    steps: FINDING_STEPS,
  },
  FlotillaHealthWarning: {
    meaning: 'The cluster serves requests, but has less redundancy than configured, or a component is failing.',
    steps: FINDING_STEPS,
  },
  FlotillaBackupStale: {
    meaning:
      'Recent writes cannot be restored. If the change history runs out, the backup records a gap and takes a new base.',
    steps: [
      'Check that `flotilla backup --continuous` is running, and read its warnings.',
      'If the backup was retired, delete the key that `flotilla status` names.',
    ],
  },
  FlotillaFeedFailing: {
    meaning: 'Subscribers receive no changes. The feed retries from its checkpoint, so it skips none.',
    steps: [
      '`flotilla status` shows the error. For `PERMISSION_DENIED`, grant the [broker permissions](../guides/feeds.md#broker-permissions).',
      'Otherwise, check that the JetStream stream has a leader and has not reached a limit.',
    ],
  },
  FlotillaFeedLagging: {
    meaning: 'Subscribers receive changes late. If the change history runs out, the feed publishes all keys again.',
    steps: [
      '`flotilla status` shows whether the feed is failing. A resync of a large prefix also counts as lag.',
      'If the stream acknowledges too slowly, divide the prefix among several feeds and streams.',
    ],
  },
  FlotillaVersionsDiffer: {
    meaning: 'Mixed versions are normal during a rolling upgrade. New features stay disabled until it is complete.',
    steps: [
      'List store versions with `flotilla store ls`. For storeless gateways, use the `flotilla_build_info` metric.',
      'Upgrade the remaining stores one at a time, as described in [upgrades.md](upgrades.md).',
    ],
  },
}

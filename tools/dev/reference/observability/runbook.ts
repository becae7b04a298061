/**
 * What somebody does who is told of an alert: what it means for users of the cluster, and the steps, most likely cause first. `docs/operations/alerts.md` and the page to
 * which the alerts link are made from this. Texts are Markdown with code and links to other pages of `docs/`.
 */
import type { AlertName } from './alerts.ts'

export interface Runbook {
  readonly meaning: string
  readonly steps: readonly string[]
}

const LOST = '[operating.md](failures.md#when-something-is-lost)'

export const RUNBOOK: Readonly<Record<AlertName, Runbook>> = {
  FlotillaStoreUnreachable: {
    meaning:
      'The process does not run, hangs, or cannot be reached from Prometheus. The cluster goes on without one store; with two of three away, shards refuse everything.',
    steps: [
      '`flotilla status` through another store says whether the cluster hears it, and what is missing. If the cluster does, look at the scrape job: address, certificate, and a token of role `read`.',
      'On its machine, see whether the process runs. The end of its log says why it ended (`journalctl -u flotilla`, `kubectl logs --previous`); `disk_full` and `store_failed` are the events to look for.',
      'Start it again with the same directory: it catches up by itself.',
      `When machine or disk are lost for good, its replicas are made anew elsewhere after \`placement.downAfter\`. Join a new store under a new id, and decommission the old one: ${LOST}.`,
    ],
  },
  FlotillaStoreMissing: {
    meaning:
      'The shard map has more stores than answer Prometheus: some are down and no longer among its targets, as pods that cannot be scheduled, or have never been.',
    steps: [
      '`flotilla status` names stores that do not answer. Bring them back as for [FlotillaStoreUnreachable](#flotillastoreunreachable).',
      'When all answer, compare `flotilla store ls` with the targets of Prometheus, and add those that lack.',
      'A store that will never return belongs to the cluster until it is decommissioned: `flotilla store decommission ID -y`.',
    ],
  },
  FlotillaNotWatched: {
    meaning:
      'Either nothing runs, or Prometheus looks for it in the wrong place. Until that is mended nobody hears of anything else.',
    steps: [
      '`flotilla status` says whether the cluster serves. If nobody answers, begin with the machines and the broker.',
      'If it does, the page `/targets` of Prometheus says why it gets no metrics: no target at all is a wrong scrape job, `401` a missing token, an error of TLS a missing `ca_file`.',
    ],
  },
  FlotillaStoreNotReady: {
    meaning: 'Load balancers send it no requests. Others serve them, as long as they are ready.',
    steps: [
      '`GET /readyz` of this store lists the reasons, and `flotilla ping` says who else is not ready. [Ready and healthy](monitoring.md#ready-and-healthy) says what ends each of them.',
      'Catching up after a start takes as long as what it has to read; `flotilla debug log` shows how far its replicas are.',
      'Cut off from the others: look at the broker, as for [FlotillaBrokerLost](#flotillabrokerlost).',
    ],
  },
  FlotillaGroupsWithoutLeader: {
    meaning:
      'The shards of these replicas can be neither written nor read linearizably, unless only this store is cut off from them.',
    steps: [
      '`flotilla status` names the shards without a leader, and the stores that do not answer. A majority of the replicas of each shard has to run: start those stores.',
      'If all stores answer, they do not hear each other: look at the broker, and at `flotilla events --type quorum_lost,election_lost --since 15m`.',
      'If most replicas of a shard are lost for good, go on with [recovery.md](recovery.md): `flotilla recover plan` changes nothing and says what is left.',
    ],
  },
  FlotillaReplicaDamaged: {
    meaning: 'The replica takes no part any more. Its shard serves from the others, with one less to spare.',
    steps: [
      '`flotilla events --type corruption_detected,replica_damaged` names the shard and what could not be read.',
      'The replica is made anew from its peers. `flotilla shard show SHARD` shows when it has caught up, and the alert ends.',
      `If no other store has a copy, \`/readyz\` says so. Then keep the directory and export what can still be read: ${LOST}.`,
      'Look at the disk (`dmesg`, `smartctl`). Where damage comes again, decommission the store and give it another disk.',
    ],
  },
  FlotillaDamageFound: {
    meaning: 'The search for damage has found some before anybody read it. What is hit is made anew from other stores.',
    steps: [
      '`flotilla events --type damage_found` says which file, and what follows.',
      'Look at the disk (`dmesg`, `smartctl`), and replace it where damage comes again.',
      'The count begins anew with the process, so the alert ends when you restart the store, once the disk is in order.',
    ],
  },
  FlotillaBrokerLost: {
    meaning:
      'The process hears and reaches no other store. Its shards are led by others, if those are connected; without any broker the whole cluster waits, and loses nothing.',
    steps: [
      'See whether the servers in `transport.servers` run, and can be reached from this machine: address, port, firewall.',
      'Look into the log of nats-server: refused credentials, an expired certificate, or `Slow Consumer`, which wants a larger `max_pending`, as [operating.md](deployment.md#three-machines) says.',
      'Nothing has to be restarted here: the process connects again by itself.',
    ],
  },
  FlotillaNoPlacementDriver: {
    meaning: 'Reads and writes go on. Nothing is moved, split or repaired, and no store can join.',
    steps: [
      '`flotilla shard show 1` shows the replicas of its group. A majority of them has to run and to hear each other: start those stores.',
      'If most of them are lost for good, `flotilla recover plan` leads on: [recovery.md](recovery.md).',
    ],
  },
  FlotillaPlacementDriverSilent: {
    meaning:
      'This store serves with the shard map that it has, and learns of no change. If the driver does not hear it either, it counts as down after `placement.downAfter`, and its replicas are made anew elsewhere.',
    steps: [
      '`flotilla status` names the store that acts as placement driver. See whether it is overloaded (`flotilla top`).',
      'If only this store is concerned, look at its connection to the broker: `flotilla events --type transport_reconnecting --store ID`.',
    ],
  },
  FlotillaRequestsFail: {
    meaning: 'More than one request of twenty got an answer with a status of 5xx.',
    steps: [
      'The `code` in the answers says why; `flotilla explain CODE` and [errors.md](../reference/errors.md) say what to do.',
      '`flotilla status` shows shards without a leader and stores that do not answer, the usual causes of `NO_LEADER`, `QUORUM_LOST` and `TIMEOUT`.',
      '`DISK_FULL`: go on with [FlotillaDiskFull](#flotilladiskfull). `INTERNAL` is a bug: `flotilla events --type request_failed` has it, and `flotilla debug bundle` packs what a report needs.',
    ],
  },
  FlotillaRequestsSlow: {
    meaning: 'Users wait. The requests that took longest are kept, with where their time went.',
    steps: [
      '`flotilla slow --since 1h` names the part that took longest: disk, quorum, processor or network. [Why was it slow?](monitoring.md#why-was-it-slow) explains the parts.',
      '`flotilla history --since 3h` shows whether disks, loops or garbage collections were late at that time.',
      'One busy shard or key: `flotilla hot read`, `flotilla hot write`, `flotilla hot keys`. Everything busy: add a store, or [gateways without one](gateways.md#gateways-without-a-store).',
    ],
  },
  FlotillaDiskFull: {
    meaning:
      'Shards whose quorum needs this store refuse writes that grow data with `DISK_FULL`. Reads and deletes go on.',
    steps: [
      'See what else fills the disk, and remove that. **Delete nothing in the data directory**, with one exception: `level.damaged-*`, when the store is ready.',
      'Enlarge the disk, or add a store: replicas move away by themselves. `flotilla explain STORE` says what does.',
      'Deleted keys make room within minutes, when the engine has compacted its files.',
    ],
  },
  FlotillaDiskFilling: {
    meaning: 'Everything still works. Below `storage.disk.reserve` the store takes no more data.',
    steps: [
      '`flotilla store ls` shows the room of each store. If only one is short of it, others use its disk: find them.',
      'If all are, add disk, or [stores](scaling.md#more-stores-fewer-stores).',
    ],
  },
  FlotillaDiskSlow: {
    meaning:
      'Each write waits for a quorum of disks, so one slow disk of three is noticed little, and two are noticed by everybody.',
    steps: [
      '`flotilla history sync_p99 --since 3h` compares the stores. One alone: other stores take over the lead of its shards; look for others who use that disk (`iostat -x 5`), and for errors in `dmesg`.',
      'All of them: cloud disks have limits of operations and bytes a second, which a burst uses up. Choose faster ones, or write in batches.',
    ],
  },
  FlotillaLeadersChange: {
    meaning: 'Each election stops a shard for about a second.',
    steps: [
      '`flotilla events --type election_won,quorum_lost --since 30m` shows which shards and stores are concerned.',
      'One store: it pauses. See its processor, swapping, and `flotilla history loop_delay_p99,gc_pause_max --since 1h`.',
      'All of them: messages are lost or late. Look at the broker and the network between the machines.',
    ],
  },
  FlotillaApplyingLate: {
    meaning: 'Linearizable reads from this store wait until it has caught up, and a restart takes longer.',
    steps: [
      'After a start, or when it receives replicas, this passes. `flotilla debug log` shows how far each is.',
      'Otherwise its processor or its disk is too slow for what is written: the dashboard on performance shows both, `flotilla top` the busiest shards. Move some away, or add a store.',
    ],
  },
  FlotillaLoopFull: {
    meaning: 'All groups of a store share one loop. Requests to it queue, and its leaders may be taken for dead.',
    steps: [
      '`flotilla top` shows whether one store does the work of all. `flotilla rebalance plan` says what would be moved, `flotilla rebalance run` does it.',
      'One busy key cannot be divided: `flotilla hot keys` shows it.',
      'If all stores are busy, add some; a large machine [runs several](scaling.md#several-stores-on-a-machine). [Gateways without a store](gateways.md#gateways-without-a-store) take the HTTP work off them.',
    ],
  },
  FlotillaEventLoopLate: {
    meaning: 'The process does not get to its work in time: requests wait, and heartbeats may come too late.',
    steps: [
      '`flotilla debug profile cpu -e URL` at that store shows what takes the time.',
      'If the profile is mostly idle, the machine is short of processor time or swaps: look at its other processes, and at limits of the container.',
    ],
  },
  FlotillaFilesRunOut: {
    meaning: 'At the limit the process refuses connections, and cannot open files of its data.',
    steps: [
      'Most descriptors are connections of clients. `ss -tnp` on the machine shows whose: clients should keep connections, and use them again.',
      'Raise the limit: `LimitNOFILE` in the unit, `ulimit -n` elsewhere, and restart the store.',
    ],
  },
  FlotillaFramesMalformed: {
    meaning:
      'Something else than a store or client of this cluster publishes on its subjects, or changes messages on their way. They are thrown away.',
    steps: [
      'Only users of this cluster may publish on `flotilla.CLUSTER.>`: compare the permissions of the NATS servers with [nats.conf](../../tools/deploy/nats.conf).',
      'See whether another cluster has the same `cluster.id`, or a process runs a release that is too old: `flotilla store ls` shows the versions.',
    ],
  },
  FlotillaEventsLost: {
    meaning: 'The history of events has gaps. Data is not concerned.',
    steps: [
      '`flotilla events --type events_dropped,event_output_failed` names the output that cannot keep up, mostly a slow disk or whoever reads the log.',
      'Let it have less: `observability.events.level` at `info`.',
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
    meaning: 'That is right during an upgrade. Left like that, what is new in the later release cannot be used.',
    steps: [
      '`flotilla store ls` shows the version of each store. Gateways without a store have one, too: the metric `flotilla_build_info` tells it.',
      'Finish the upgrade, one store after the other, as [operating.md](upgrades.md#restarts-and-upgrades) says.',
    ],
  },
}

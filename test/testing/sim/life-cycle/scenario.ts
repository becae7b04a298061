/**
 * One life cycle of a cluster. After it has run, each directory is kept, emptied, rolled back or replaced with that of
 * another cluster of the same name. The stores then start in any order, with differing files, while each receives
 * writes. The invariants are:
 *
 * 1. No store fails, except by refusing its directory.
 * 2. No directory holds, and no store acknowledges, the data of two clusters.
 * 3. No store bootstraps with `cluster.join`, or if a store with data was running before it started.
 * 4. No key of a kept or foreign directory is erased.
 * 5. If a majority of every group is kept, the cluster serves all its acknowledged writes and keeps its policy.
 * 6. Two clusters that keep running both report the conflict.
 */
import assert from 'node:assert/strict'
import type { Shard } from '../../../../shard-map/index.ts'
import type { DiskCopy } from '../../../../src/testing/sim/disk.ts'
import { Lineage } from './lineage.ts'
import { type ConfigFile, type Machine, Site } from './site.ts'

const FATES = ['kept', 'kept', 'kept', 'emptied', 'emptied', 'rolled back', 'foreign'] as const
export type Fate = (typeof FATES)[number]

/** Fixes choices that the seed would make. The lists are indexed by store. */
export interface Choices {
  readonly isGrown?: boolean
  readonly fates?: readonly Fate[]
  /** All stores stop, and start with their unchanged files in this order, several seconds apart. */
  readonly order?: readonly string[]
}

const REPLICAS = 3
const ORDINARY = { stores: ['s1', 's2', 's3'], replicas: REPLICAS, shards: 2 }
const ALONE = { stores: ['s1'], replicas: 1, shards: 1 }
/** Long enough for stores to announce and save a new directory generation. */
const GENERATION_MS = 10_000
const KEY = /[0z]-key-\d+$/
const REQUEST = { timeoutMs: 1_000 }

export class LifeCycle {
  readonly #site: Site
  readonly #choices: Choices
  readonly #lineage = new Lineage()
  readonly #acknowledged: string[] = []
  readonly #mayBootstrap = new Set<Machine>()
  readonly #reportedConflict = new Set<Machine>()
  #writes = 0

  constructor(seed: number, choices: Choices = {}) {
    const ids = Array.from({ length: choices.fates?.length ?? 3 + (seed % 2) }, (_, index) => `s${index + 1}`)
    this.#choices = choices
    this.#site = new Site(seed, ids)
    this.#site.onEvent = (machine, { type }) => {
      if (type === 'cluster_conflict') this.#reportedConflict.add(machine)
      if (type !== 'cluster_bootstrapped') return
      this.#site.log(`${machine.id} bootstraps a cluster`)
      assert(this.#mayBootstrap.has(machine), `${machine.id} must not bootstrap`)
      this.#lineage.bootstrapped(machine.disk.incarnation)
    }
  }

  run(): Promise<void> {
    return this.#site.play(() => this.#play())
  }

  async #play(): Promise<void> {
    const { machines, random } = this.#site
    const {
      isGrown = random.chance(500),
      fates = machines.map(() => random.pick(FATES) ?? 'kept'),
      order,
    } = this.#choices
    const withFate = (fate: Fate): Machine[] => machines.filter((_, index) => fates[index] === fate)
    const foreign = fates.includes('foreign') ? await this.#foreignDirectories() : []
    const file = fileOf(isGrown)
    await this.#createCluster(file)
    const older = machines.map(({ disk }) => disk.copy())
    await this.#write(GENERATION_MS)
    const kept = withFate('kept')
    const hasQuorum = this.#groups().every(
      ({ replicas }) => replicas.filter(({ store }) => !kept.some(({ id }) => id === store)).length < REPLICAS / 2,
    )

    const stopsAll = order !== undefined || random.chance(600)
    const stopped = machines.filter((machine) => stopsAll || !kept.includes(machine) || random.chance(300))
    for (const { store } of stopped) store?.crash(random.chance(500) ? 'kill' : 'power')
    for (const [index, { id, disk }] of machines.entries()) {
      const fate = fates[index]
      this.#site.log(`the directory of ${id} is ${fate}`)
      if (fate === 'emptied') disk.wipe()
      else if (fate !== 'kept') disk.rollBackTo((fate === 'foreign' ? foreign : older)[index] ?? assert.fail())
    }
    const preserved = [...kept, ...withFate('foreign')].flatMap(keysOn)
    await this.#restart(stopped, file)

    this.#checkConflictReports()
    if (hasQuorum) {
      // One stray store must not stop the cluster, but two can make a starting store refuse.
      if (machines.length - kept.length > 1) this.#returnTo(kept, file)
      await this.#checkService(kept)
    }
    const remaining = new Set(machines.flatMap(keysOn))
    assert.deepEqual(
      preserved.filter((key) => !remaining.has(key)),
      [],
      'keys were erased',
    )
  }

  async #foreignDirectories(): Promise<DiskCopy[]> {
    await this.#createCluster(fileOf(this.#site.random.chance(500)))
    return this.#site.machines.map(({ store, disk }) => {
      store?.crash('kill')
      const copy = disk.copy()
      disk.wipe()
      return copy
    })
  }

  async #createCluster(file: ConfigFile): Promise<void> {
    const site = this.#site
    for (const machine of site.machines) this.#start(machine, file)
    await site.until('the cluster is replicated and has data', async () => {
      await this.#write(1_000)
      const groups = this.#groups()
      const isReplicated = groups.every(
        ({ replicas }) => replicas.filter(({ role }) => role === 'voter').length === REPLICAS,
      )
      return isReplicated && site.machines.filter((machine) => keysOn(machine).length > 0).length >= REPLICAS
    })
  }

  async #restart(stopped: readonly Machine[], file: ConfigFile): Promise<void> {
    const { random } = this.#site
    const { order } = this.#choices
    const ranked = stopped.map((machine) => ({ machine, rank: order?.indexOf(machine.id) ?? random.below(1_000) }))
    for (const { machine } of ranked.sort((a, b) => a.rank - b.rank)) {
      this.#start(machine, order !== undefined || random.chance(500) ? file : this.#differingFile())
      if (order !== undefined) await this.#write(6_000)
      else if (random.chance(700)) await this.#write(random.below(8_000))
    }
    await this.#write(2 * GENERATION_MS)
  }

  #differingFile(): ConfigFile {
    const { random } = this.#site
    return { bootstrap: random.chance(500) ? ORDINARY : ALONE, join: random.chance(400), placement: {} }
  }

  #start(machine: Machine, file: ConfigFile): void {
    const seesCluster = this.#site.running.some((other) => keysOn(other).length > 0)
    if (file.join === true || seesCluster) this.#mayBootstrap.delete(machine)
    else this.#mayBootstrap.add(machine)
    this.#site.start(machine, file)
  }

  /** Writes new keys through every running store, and traces where they are stored. */
  async #write(durationMs: number): Promise<void> {
    const site = this.#site
    for (const untilMs = site.nowMs + durationMs; site.nowMs < untilMs;) {
      await Promise.all([site.sleep(Math.min(500, durationMs)), ...site.running.map((machine) => this.#put(machine))])
      for (const machine of site.machines)
        for (const key of keysOn(machine)) this.#lineage.link(machine.disk.incarnation, key)
    }
  }

  async #put(machine: Machine): Promise<boolean> {
    const key = `${this.#site.random.chance(500) ? '0' : 'z'}-key-${this.#writes++}`
    const result = await this.#site.call(machine, ({ router }) =>
      router.put(key, Buffer.from(key), { kind: 'none' }, REQUEST),
    )
    if (result === undefined) return false
    this.#acknowledged.push(key)
    this.#lineage.link(machine.disk.incarnation, key)
    return true
  }

  /** The descriptors of all running replicas. */
  #groups(): Shard[] {
    return this.#site.running.flatMap(({ store }) =>
      [...(store?.node?.store.replicas.values() ?? [])].map(({ shard }) => shard),
    )
  }

  #returnTo(kept: readonly Machine[], file: ConfigFile): void {
    const refused = kept.filter(({ store }) => store?.process === undefined)
    if (refused.length === 0) return
    for (const machine of this.#site.machines) if (!kept.includes(machine)) machine.store?.crash('kill')
    for (const machine of refused) this.#start(machine, file)
  }

  async #checkService(kept: readonly Machine[]): Promise<void> {
    const site = this.#site
    for (const machine of kept) {
      await site.until(`${machine.id} accepts a write`, () => this.#put(machine))
      const cluster = this.#lineage.rootOf(machine.disk.incarnation)
      const read = { ...REQUEST, consistency: 'linearizable' } as const
      const keys = this.#acknowledged.filter((key) => this.#lineage.rootOf(key) === cluster)
      await site.until(`${machine.id} serves reads`, async () => {
        const results = await site.call(machine, ({ router }) => Promise.all(keys.map((key) => router.get(key, read))))
        const status = await site.call(machine, ({ router }) => router.admin.placementStatus(REQUEST))
        if (results === undefined || status === undefined) return false
        assert.deepEqual(
          keys.filter((_, index) => results[index]?.found === undefined),
          [],
          'acknowledged writes are lost',
        )
        assert.equal(status.replicas, REPLICAS, 'the replication factor has changed')
        return true
      })
    }
  }

  #checkConflictReports(): void {
    const members = this.#site.running.filter((machine) => keysOn(machine).length > 0)
    if (new Set(members.map(({ disk }) => this.#lineage.rootOf(disk.incarnation))).size < 2) return
    for (const machine of members)
      assert(this.#reportedConflict.has(machine), `${machine.id} does not report the other cluster`)
  }
}

function fileOf(isGrown: boolean): ConfigFile {
  return isGrown ? { bootstrap: ALONE, placement: { replicas: REPLICAS } } : { bootstrap: ORDINARY, placement: {} }
}

/** The keys that have been flushed to the machine's engine. */
function keysOn({ disk }: Machine): string[] {
  return disk.data.entries().flatMap(([key]) => KEY.exec(key)?.[0] ?? [])
}

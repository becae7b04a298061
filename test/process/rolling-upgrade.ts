/**
 * A rolling upgrade from a release. Stores are replaced one at a time under load, while the mixed cluster splits
 * shards and moves leaders. The history must be linearizable, and no request of that release's clients may fail.
 */
import assert from 'node:assert/strict'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Library from '../../src/index.ts'
import type * as Recipes from '../../src/recipes/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { EarlierBuild, RELEASES } from '../support/earlier-build.ts'
import { ROOT } from '../support/places.ts'
import type { ProcessCluster } from '../support/process-cluster.ts'
import { withCluster } from '../support/process-cluster.ts'

async function operate(cluster: ProcessCluster, via: string, route: string, body: object): Promise<void> {
  // A lagging replica can delay the request, but it must succeed eventually.
  await poll(`${route} at ${via}`, 90_000, async () => {
    const response = await cluster.http(via, { method: 'POST', path: `${route}?wait=20s`, body: JSON.stringify(body) })
    assert.equal(JSON.parse(String(response.body)).state, 'finished', String(response.body))
    return true
  })
}

/**
 * An application that embeds the store of the package at `root`, and uses it until it is stopped. A failure ends it
 * with an error.
 */
function embeddedMember(root: string, configFile: string): string[] {
  const urlOf = (file: string): string => JSON.stringify(pathToFileURL(path.join(root, 'dist/src', file)).href)
  const script = `import { readFileSync } from 'node:fs'
    import { setTimeout as sleep } from 'node:timers/promises'
    const { startStore } = await import(${urlOf('index.js')})
    const { Counter } = await import(${urlOf('recipes/index.js')})
    let isStopping = false
    process.on('SIGTERM', () => (isStopping = true))
    const db = await startStore(JSON.parse(readFileSync(${JSON.stringify(configFile)}, 'utf8')))
    const key = 'member/' + db.id
    for (let round = 1; !isStopping; round++) {
      await db.put(key, String(round))
      if ((await db.text().get(key)) !== String(round)) throw new Error('a stale read')
      await sleep(20)
      if ((await new Counter(db, key).add()) !== round + 1) throw new Error('a wrong count')
      await (await db.lock(key + '/lock', { ttl: 60 })).release()
    }
    await db.close()`
  return [process.execPath, '--input-type=module', '-e', script]
}

/** Runs a program on a client of `build` until the result is called, which rejects if any request has failed. */
async function runClient(build: EarlierBuild, url: string, name: string) {
  const { connect } = await build.import<typeof Library>('src/index.js')
  const { Counter, Queue } = await build.import<typeof Recipes>('src/recipes/index.js')
  const db = await connect(url)
  const queue = new Queue(db, `${name}/jobs`)
  let isStopping = false
  const run = async (): Promise<void> => {
    for (let round = 1, count = 0; !isStopping; round++) {
      await db.put(name, String(round))
      assert.equal(await db.text().get(name), String(round))
      const prefix = `${name}/keys/`
      await db.batch([{ op: 'put', key: prefix + round, value: '', ifAbsent: true }])
      const scanned = []
      for await (const { key } of db.text().scan({ prefix })) scanned.push(key)
      assert.deepEqual(scanned, [prefix + round])
      await db.deleteRange({ prefix })
      await delay(20)
      assert.equal(await new Counter(db, `${name}/counter`).add(), ++count)
      const lock = await db.lock(`${name}/lock`, { ttl: 60 })
      await db.transact(async (tx) => {
        for (const key of [`!${name}`, `~${name}`]) tx.increment(key)
      })
      assert.equal(await db.text().get(`~${name}`), String(count))
      await lock.release()
      await queue.push(String(round))
      // After a leader change, a take that does not wait can miss a job whose undelivered grant is being undone.
      const job = await queue.take({ ttl: 60, wait: 10_000 })
      assert.equal(Buffer.from(job?.value ?? []).toString(), String(round))
      await job?.done()
    }
  }
  const running = run().finally(() => db.close())
  // Reported by the result.
  running.catch(() => {})
  return (): Promise<void> => {
    isStopping = true
    return running
  }
}

export interface UpgradeOptions {
  /** Runs each store inside an application. */
  readonly isEmbedded?: boolean
  /** Bootstraps the cluster with release 0.1.0, and restarts it on the previous release before the upgrade. */
  readonly isFoundedByFirstRelease?: boolean
}

export async function upgradeFrom(commit: string, options: UpgradeOptions = {}): Promise<void> {
  const { isEmbedded = false, isFoundedByFirstRelease = false } = options
  const previous = new EarlierBuild(commit)
  let founder = isFoundedByFirstRelease ? new EarlierBuild(RELEASES['0.1.0']) : undefined
  const upgraded = new Set<string>()
  const clients: (() => Promise<void>)[] = []
  try {
    const commandOf = (store: string, file: string): string[] | undefined => {
      if (founder !== undefined) return founder.command(file)
      if (upgraded.has(store)) return isEmbedded ? embeddedMember(ROOT, file) : undefined
      return isEmbedded ? embeddedMember(previous.directory, file) : previous.command(file)
    }
    await withCluster({ broker: ANY_BROKER, commandOf }, async (cluster) => {
      if (founder !== undefined) {
        await Promise.all(cluster.ids.map((id) => cluster.stop(id)))
        founder.remove()
        founder = undefined
        await cluster.startAll()
      }
      const keys = await cluster.keysPerShard(2)
      const load = cluster.load('upgrade', { keys, clients: 8 })
      const urls = { native: cluster.broker.url, http: cluster.addresses.map((each) => `http://${each}`).join() }
      for (const [name, url] of Object.entries(urls)) clients.push(await runClient(previous, url, name))
      await load.succeed(100)
      for (const id of cluster.ids) {
        await load.succeed(100)
        assert.equal((await cluster.stop(id)).code, 0)
        upgraded.add(id)
        await cluster.restart(id)
        // Exercise administrative requests between the two builds.
        for (const via of cluster.ids) {
          const [shard] = (await cluster.dataShards(via)).filter(({ leader }) => leader !== null)
          assert(shard !== undefined, `${via} knows no shard with a leader`)
          const to = shard.replicas.find(({ store }) => store !== shard.leader)?.store ?? ''
          await operate(cluster, via, `/admin/shards/${shard.id}/transfer-leader`, { store: to })
        }
        const [first] = await cluster.dataShards(id)
        assert(first !== undefined)
        const own = keys.find((key) => (first.start ?? '') < key && (first.end == null || key < first.end))
        // Each split shortens the first shard, so split keys must descend.
        const cut = `${own}.${9 - upgraded.size}`
        assert(own !== undefined, 'the first shard has no key to split at')
        await operate(cluster, id, `/admin/shards/${first.id}/split`, { key: cut })
        await load.succeed(100)
      }
      assert.equal(upgraded.size, cluster.ids.length)
      await poll('one identity on all stores', 30_000, async () => {
        const documents = await Promise.all(cluster.ids.map((id) => cluster.json(id, '/identity')))
        const identities = new Set(documents.map((document) => (document as { identity?: string }).identity))
        return identities.size === 1 && !identities.has(undefined)
      })
      await Promise.all(clients.map((stop) => stop()))
      await load.verify(cluster.readers())
    })
  } finally {
    await Promise.allSettled(clients.map((stop) => stop()))
    founder?.remove()
    previous.remove()
  }
}

/**
 * Makes the engines compact under open views: checked writes to a data set, beside one backup after another. The run
 * fails on a wrong read, on a key that is split across tables, and unless every store has compacted.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { present, type SeededRandom } from '../../../../src/base/index.ts'
import type { Client } from '../../../../src/client/index.ts'
import { FlotillaError } from '../../../../src/protocol/index.ts'
import { connect } from '../../../../src/server/index.ts'
import { ENGINE_DIRECTORIES } from '../../../../src/storage/index.ts'
import { ManagedProcess } from '../../cluster/managed-process.ts'
import { ManifestHistory } from '../../cluster/manifest-history.ts'
import { Deadline, delay, poll } from '../../cluster/poll.ts'
import { cliCommand } from '../../cluster/programs.ts'
import type { ChaosCluster } from '../chaos-cluster.ts'
import { keyOfBound } from '../keys.ts'
import { isOutage } from '../soak/workloads.ts'
import { BLOCK_KEYS, Block, type Persist, VALUE_BYTES } from './block.ts'

const WRITERS = 4
/** The writers pause so that they pass over the data set at most once in this time. */
const PASS_MS = 12_000
/** Limits the writes to about 5 MB/s, which leaves CPU time for the backups of a large data set. */
const PAUSE_MS_MIN = 150
/** The rate limit keeps the views of a backup open for at least this long. */
const BACKUP_SECONDS = 5
const RETRY_MS = 500
/** Less than the ten minutes for which a store remembers an idempotency key. */
const WAIT_MS = 300_000

export class StorageLoad {
  readonly #chaos: ChaosCluster
  readonly #bytes: number
  readonly #repository = mkdtempSync(path.join(tmpdir(), 'flotilla-chaos-backups-'))
  readonly #histories: ReadonlyMap<string, ManifestHistory>
  /** The blocks of each writer. */
  readonly #shares: Block[][] = Array.from({ length: WRITERS }, () => [])
  #db: Client | undefined
  #backup: ManagedProcess | undefined
  #backups = 0
  #lastBackupFailure = ''
  #phase: 'paced' | 'unpaced' | 'stopped' = 'paced'
  #running: Promise<unknown> | undefined

  constructor(chaos: ChaosCluster, megabytes: number) {
    this.#chaos = chaos
    this.#bytes = megabytes * 1e6
    const directoryOf = (id: string) => path.join(chaos.cluster.directory(id), ENGINE_DIRECTORIES[chaos.engineOf(id)])
    this.#histories = new Map(chaos.cluster.ids.map((id) => [id, new ManifestHistory(directoryOf(id))]))
  }

  /** Resolves when the data set is loaded. */
  async start(random: SeededRandom): Promise<void> {
    const { broker, starts, timeline } = this.#chaos
    this.#db = await connect(broker.url)
    for (let number = 0; number * BLOCK_KEYS * VALUE_BYTES < this.#bytes; number++) {
      const start = keyOfBound(present(random.pick(starts), 'a shard'))
      this.#shares[number % WRITERS]?.push(new Block(this.#db, start, number, this.#persist))
    }
    await this.#forEachBlock((block) => block.load())
    timeline.note(`loaded ${this.#bytes / 1e6} MB`)
    const loops = [this.#backUp(), ...this.#shares.map((blocks) => this.#write(blocks, random.fork()))]
    this.#running = Promise.all(
      loops.map((loop) =>
        loop.catch((error: Error) => {
          if (this.#db !== undefined) this.#chaos.fail(`data set: ${error.stack}`)
        }),
      ),
    )
  }

  /** The cluster must be healed. A short run first keeps writing until it has compacted and completed a backup. */
  async finish(): Promise<void> {
    const { failures, timeline } = this.#chaos
    timeline.note(`${this.#backups} backups completed during the faults`)
    this.#phase = 'unpaced'
    for (const [id, history] of this.#histories)
      await poll(`${id} compacts`, WAIT_MS, () => failures.length > 0 || history.read().compactions > 0)
    this.#phase = 'paced'
    await poll('a backup completes', WAIT_MS, () => {
      if (this.#backups === 0 && failures.length === 0) throw new Error(this.#lastBackupFailure)
      return true
    })
    this.#phase = 'stopped'
    await this.#backup?.kill()
    await this.#running
    await this.#forEachBlock((block) => block.check())
    timeline.note('every key of the data set has its last acknowledged value')
  }

  /** Checks the history of the tables, and returns one line per store. */
  async close(): Promise<string[]> {
    const db = this.#db
    this.#db = undefined
    this.#phase = 'stopped'
    await Promise.all([this.#backup?.kill(), db?.close(), this.#running])
    rmSync(this.#repository, { recursive: true, force: true })
    return [...this.#histories].map(([id, history]) => {
      const { compactions, deepestLevel, splitKeys } = history.finish()
      if (splitKeys.length > 0)
        this.#chaos.fail(`${id} split keys across tables: ${JSON.stringify(splitKeys.slice(0, 5))}`)
      return `${id} (${this.#chaos.engineOf(id)}): ${compactions} compactions, down to level ${deepestLevel}, ${splitKeys.length} split keys`
    })
  }

  async #forEachBlock(visit: (block: Block) => Promise<void>): Promise<void> {
    await Promise.all(
      this.#shares.map(async (blocks) => {
        for (const block of blocks) await visit(block)
      }),
    )
  }

  async #write(blocks: readonly Block[], random: SeededRandom): Promise<void> {
    while (this.#phase !== 'stopped') {
      await present(random.pick(blocks), 'a block').step(random)
      if (this.#phase === 'paced') await delay(Math.max(PAUSE_MS_MIN, PASS_MS / blocks.length))
    }
  }

  /** A fault may make a backup fail. */
  async #backUp(): Promise<void> {
    const { cluster, recorder, token } = this.#chaos
    const rate = `${Math.ceil(this.#bytes / BACKUP_SECONDS / 2 ** 20)}MiB`
    const command = cliCommand('backup', this.#repository, '--format', 'binary', '--keep', '1', '--rate', rate)
    const endpoints = cluster.ids.map((id) => `http://${cluster.address(id)}`).join()
    while (this.#phase !== 'stopped') {
      this.#backup = new ManagedProcess('backup', command, { FLOTILLA_ENDPOINT: endpoints, FLOTILLA_TOKEN: token })
      const { code } = await this.#backup.exited
      if (this.#backup.wasEnded) return
      recorder.count('backup', code === 0 ? 'completed' : 'failed')
      if (code === 0) this.#backups++
      else this.#lastBackupFailure = this.#backup.output()
      await delay(RETRY_MS)
    }
  }

  readonly #persist: Persist = async (kind, request) => {
    const { recorder } = this.#chaos
    for (const deadline = new Deadline(WAIT_MS); ; await delay(RETRY_MS)) {
      try {
        const result = await request()
        recorder.count(`data set ${kind}`, 'ok')
        return result
      } catch (error) {
        if (!(error instanceof FlotillaError) || this.#db === undefined || deadline.isOver()) throw error
        recorder.count(`data set ${kind}`, error.code)
        if (error.code !== 'DISK_FULL' && !isOutage(error)) throw error
      }
    }
  }
}

/**
 * The migration ledger: for each key, what the migration last wrote to the target and saw in the source. It is a
 * LevelDB in the user's state directory, so memory stays flat and an interrupted migration can resume.
 *
 * | row | JSON value |
 * |---|---|
 * | `header` | `LedgerHeader` |
 * | `k` followed by the target key | `KeyRecord` |
 *
 * Rows are written after the target, without fsync. A lost row makes the key look like another client's, which is safe.
 */
import { createHash } from 'node:crypto'
import { mkdir, mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Key } from '../../../shard-map/index.ts'
import { ENGINE_FILE, removeOwnFiles } from '../../../src/storage/index.ts'
import { CliError, type Context, EXIT, write } from '../../cli/index.ts'
import { stateFolder } from '../../cli/state-folder.ts'
import type { Identity } from '../identity.ts'

export interface LedgerHeader {
  readonly format: 1
  readonly source: Identity
  readonly target: Identity
}

export interface KeyRecord {
  /** `replaceable`: the key existed before a migration with `--overwrite`, which may replace but not delete it. */
  owner: 'migration' | 'replaceable' | 'other'
  /** The expected revision in the target, or 0 if the key should be absent. */
  revision: number
  /** The wall-clock bounds of the expected expiry time in the target. */
  expiry?: readonly [earliestMs: number, latestMs: number] | undefined
  /** A hash of the last value that both sides agreed on; undefined if the source did not have the key. */
  digest?: string | undefined
  /** The wall-clock expiry time in the source. */
  sourceExpiryMs?: number | undefined
  /** The comparison that last counted this key. */
  comparison?: string
}

export class Ledger {
  readonly #db: ClassicLevel<string, unknown>

  /** `name` identifies the migration. LevelDB's lock keeps a second process from running the same one. */
  static async open(context: Context, name: string): Promise<Ledger> {
    const ledger = new Ledger(await createFolder(context, createHash('sha256').update(name).digest('hex').slice(0, 24)))
    await ledger.#db.open().catch(ledger.#fail)
    return ledger
  }

  private constructor(folder: string) {
    this.#db = new ClassicLevel(folder, { valueEncoding: 'json' })
  }

  async readHeader(): Promise<LedgerHeader | undefined> {
    const header = (await this.#db.get('header').catch(this.#fail)) as LedgerHeader | undefined
    return header?.format === 1 ? header : undefined
  }

  writeHeader(header: LedgerHeader): Promise<void> {
    return this.#db.put('header', header).catch(this.#fail)
  }

  async read(keys: readonly Key[]): Promise<readonly (KeyRecord | undefined)[]> {
    return (await this.#db.getMany(keys.map((key) => `k${key}`)).catch(this.#fail)) as (KeyRecord | undefined)[]
  }

  write(records: readonly (readonly [Key, KeyRecord])[]): Promise<void> {
    return this.#db.batch(records.map(([key, value]) => ({ type: 'put', key: `k${key}`, value }))).catch(this.#fail)
  }

  clear(): Promise<void> {
    return this.#db.clear().catch(this.#fail)
  }

  async close(keep: boolean): Promise<void> {
    await this.#db.close()
    if (!keep) await removeOwnFiles(this.#db.location, { files: ENGINE_FILE })
  }

  readonly #fail = (error: Error): never => {
    const { code, message } = (error.cause ?? error) as NodeJS.ErrnoException
    if (code === 'LEVEL_LOCKED')
      throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', 'another process is running the same migration')
    throw new CliError(
      EXIT.failed,
      'UNAVAILABLE',
      `cannot use the migration ledger in ${this.#db.location}: ${message}`,
    )
  }
}

async function createFolder({ env, stderr }: Context, name: string): Promise<string> {
  const state = stateFolder(env)
  if (state !== undefined) {
    const folder = path.join(state, 'migrations', name)
    if ((await mkdir(folder, { recursive: true, mode: 0o700 }).catch(() => false)) !== false) return folder
  }
  await write(stderr, 'warning: set XDG_STATE_HOME to a writable directory, or this migration cannot be resumed\n')
  return await mkdtemp(path.join(tmpdir(), 'flotilla-migration-')).catch(({ message }: Error) => {
    throw new CliError(EXIT.failed, 'UNAVAILABLE', `cannot create the migration ledger: ${message}`)
  })
}

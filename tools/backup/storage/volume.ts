/**
 * The free space of a backup folder's volume.
 *
 * A store rejects writes below its reserve, so a backup leaves a floor of free space on a store's disk. Any other volume
 * may be filled. The two processes may see different paths and devices, so a disk is recognised by its exact capacity.
 * Mistaking an identical disk for a store's costs only the floor. The cluster is asked only when the floor is reached.
 */
import { DISK_LIMITS_DEFAULT, diskSpaceOf, reserveBytes } from '../../../src/storage/index.ts'
import { CliError, EXIT, type Session, shortBytes } from '../../cli/index.ts'
import { StorageError, type Volume } from './storage.ts'

/** The floor as a multiple of a store's default reserve. The excess is for the store's own writes meanwhile. */
const FLOOR_RESERVES = 1.25
const STORES_CACHE_MS = 5_000

export class MeasuredVolume implements Volume {
  readonly #session: Session
  #stores: { readonly untilMs: number; readonly capacities: Promise<readonly number[]> } | undefined
  /** Outlasts a lookup that fails, or that a store misses. */
  readonly #known = new Set<number>()
  #shortfallBytes = 0

  constructor(session: Session) {
    this.#session = session
  }

  async admit(folder: string, bytes: number): Promise<void> {
    const space = await diskSpaceOf(folder)
    if (space === undefined) return
    const { capacityBytes, availableBytes } = space
    const floorBytes = floorOf(capacityBytes)
    const isSpared = availableBytes - bytes < floorBytes && (await this.#hasStore(capacityBytes))
    const shortfallBytes = bytes + (isSpared ? floorBytes : 0) - availableBytes
    this.#shortfallBytes = Math.max(this.#shortfallBytes, shortfallBytes)
    // Without a store, the file system decides, because some always report no free space.
    if (!isSpared) return
    const floor = `a backup leaves ${shortBytes(floorBytes)} free on what appears to be the disk of a store`
    const message = `${shortBytes(bytes)} cannot be written to ${folder}: ${shortBytes(availableBytes)} is free, and ${floor}`
    throw new StorageError(EXIT.failed, 'DISK_FULL', message)
  }

  takeShortfall(): number {
    const bytes = this.#shortfallBytes
    this.#shortfallBytes = 0
    return bytes
  }

  async measure(folder: string): ReturnType<Volume['measure']> {
    const space = await diskSpaceOf(folder)
    if (space === undefined) return undefined
    const { capacityBytes, availableBytes } = space
    const hasStore = await this.#hasStore(capacityBytes)
    return { hasStore, roomBytes: availableBytes - (hasStore ? floorOf(capacityBytes) : 0) }
  }

  async isNearlyFull(folder: string): Promise<boolean> {
    const space = await diskSpaceOf(folder)
    return space !== undefined && space.availableBytes < reserveBytes(DISK_LIMITS_DEFAULT, space.capacityBytes)
  }

  async #hasStore(capacityBytes: number): Promise<boolean> {
    const nowMs = this.#session.context.clock.nowMs()
    if (this.#stores === undefined || nowMs >= this.#stores.untilMs)
      this.#stores = { untilMs: nowMs + STORES_CACHE_MS, capacities: diskCapacities(this.#session) }
    for (const capacity of await this.#stores.capacities) this.#known.add(capacity)
    return this.#known.has(capacityBytes)
  }
}

function floorOf(capacityBytes: number): number {
  return Math.ceil(FLOOR_RESERVES * reserveBytes(DISK_LIMITS_DEFAULT, capacityBytes))
}

/** Empty for a token with prefixes, or if the request fails, which must not prevent a backup. */
async function diskCapacities(session: Session): Promise<readonly number[]> {
  try {
    const { document } = await session.getJson<{ diskCapacities?: number[] }>('/identity?disks=true')
    return document.diskCapacities ?? []
  } catch (error) {
    if (error instanceof CliError) return []
    throw error
  }
}

/** A small tmpfs that can be filled and freed. Requires permission to mount. */
import { spawnSync } from 'node:child_process'
import { rmdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import path from 'node:path'

export const DISK_MIB = 96

export const NO_SMALL_DISK = 'this user may not mount a tmpfs, so no disk can be filled'

export class SmallDisk {
  readonly #mountPoint: string

  private constructor(mountPoint: string) {
    this.#mountPoint = mountPoint
  }

  /** Mounts on an empty directory. On failure, removes the directory and returns undefined. */
  static mount(mountPoint: string, sizeMiB = DISK_MIB): SmallDisk | undefined {
    const words = ['-t', 'tmpfs', '-o', `size=${sizeMiB}m`, 'tmpfs', mountPoint]
    if (process.platform === 'linux' && spawnSync('mount', words).status === 0) return new SmallDisk(mountPoint)
    rmdirSync(mountPoint)
    return undefined
  }

  folder(name: string): string {
    return path.join(this.#mountPoint, name)
  }

  usedPercent(): number {
    const { bavail, blocks } = statfsSync(this.#mountPoint)
    return 100 * (1 - bavail / blocks)
  }

  /** Fills the disk, leaving at most `leftBytes` free. */
  fill(leftBytes: number): void {
    const { bavail, bsize } = statfsSync(this.#mountPoint)
    try {
      writeFileSync(this.#ballast, Buffer.alloc(Math.max(0, bavail * bsize - leftBytes)))
    } catch (error) {
      // A running store can take the remaining space first.
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    }
  }

  free(): void {
    rmSync(this.#ballast, { force: true })
  }

  unmount(): void {
    if (spawnSync('umount', [this.#mountPoint]).status === 0) rmdirSync(this.#mountPoint)
  }

  get #ballast(): string {
    return path.join(this.#mountPoint, 'ballast')
  }
}

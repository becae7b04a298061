/** Builds an earlier commit from source, using the installed dependencies. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { compileCopy } from './compiled-copy.ts'
import { ROOT } from './places.ts'

/** The commit of each release, oldest first. */
export const RELEASES = {
  '0.1.0': 'a81b38f',
  '0.2.0': '302e617',
  '0.3.0': '25dfee3',
  '0.4.0': '4180102',
  '0.5.0': 'a3977b1',
  '0.6.0': '7f5734f',
  '0.7.0': 'a186eb8',
  '0.8.0': '7d364b9',
} as const

/** Uses the CLI, because the paths of development scripts differ between commits. */
const STARTER = path.join('tools', 'flotilla.js')

/** Returns why the commit is unavailable, or false. */
export function reasonToSkip(commit: string): string | false {
  const known = spawnSync('git', ['rev-parse', '--verify', '--quiet', `${commit}^{commit}`], { cwd: ROOT })
  if (known.error !== undefined) return 'git is not installed'
  if (known.status !== 0) return `commit ${commit} is unavailable: this is not a full git clone`
  return spawnSync('tar', ['--version']).status === 0 ? false : 'tar is not installed'
}

export class EarlierBuild {
  /** The root of the package. */
  readonly directory = mkdtempSync(path.join(tmpdir(), 'flotilla-earlier-'))
  readonly #starter: string

  constructor(commit: string) {
    const archive = execFileSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 2 ** 28 })
    execFileSync('tar', ['-x', '-C', this.directory], { input: archive })
    symlinkSync(path.join(ROOT, 'node_modules'), path.join(this.directory, 'node_modules'))
    this.#starter = path.join(compileCopy(this.directory), STARTER)
  }

  /** Runs a store with a configuration file. */
  command(file: string): string[] {
    return [process.execPath, this.#starter, 'start', '-c', file]
  }

  /** Returns Node's arguments for a command of this build. */
  cli(...args: readonly string[]): string[] {
    return [this.#starter, ...args]
  }

  /** Imports a compiled module of this build, such as `src/index.js`. */
  import<Module>(file: string): Promise<Module> {
    return import(pathToFileURL(path.join(this.#starter, '../..', file)).href)
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true })
  }
}

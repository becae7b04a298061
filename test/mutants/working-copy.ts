/**
 * A temporary copy of the sources to which one mutant at a time is applied. It links to the repository's packages and
 * is removed on close or exit. Checks run its transpiled modules, because stripping types costs more than most tests.
 */
import { createHash } from 'node:crypto'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { buildSync } from 'esbuild'
import type { Mutant } from './mutant.ts'

const COPIED = ['src', 'shard-map', 'test', 'tools', 'bench', 'package.json', 'tsconfig.json', 'README.md', 'docs']
const COMPILED = 'dist-test'
/** Matches esbuild's output, which has double quotes. The imports of inline programs keep their single quotes. */
const RELATIVE_IMPORT = /((?:from |import |import\(\s*)"\.[^"]*)\.ts"/g

export class WorkingCopy {
  readonly directory: string
  /** Every source file, in order, by its path from the root. */
  readonly #files: readonly string[]
  readonly #close = (): void => rmSync(this.directory, { recursive: true, force: true })

  constructor(root: string) {
    this.directory = mkdtempSync(path.join(tmpdir(), 'flotilla-mutants-'))
    process.once('exit', this.#close)
    for (const name of COPIED) cpSync(path.join(root, name), path.join(this.directory, name), { recursive: true })
    symlinkSync(path.join(root, 'node_modules'), path.join(this.directory, 'node_modules'))
    this.#files = this.#listFiles()
    this.#transpile(this.#files)
    // Compiled tests start stores and the CLI from `dist`, which must contain the mutant too.
    symlinkSync(COMPILED, path.join(this.directory, 'dist'))
  }

  #transpile(files: readonly string[]): void {
    const { outputFiles } = buildSync({
      absWorkingDir: this.directory,
      entryPoints: files.filter((file) => file.endsWith('.ts')),
      outbase: '.',
      outdir: COMPILED,
      target: 'node26',
      logLevel: 'silent',
      write: false,
    })
    for (const { path: file, text } of outputFiles) {
      mkdirSync(path.dirname(file), { recursive: true })
      writeFileSync(file, text.replace(RELATIVE_IMPORT, '$1.js"'))
    }
  }

  /** Hashes all sources, or the selected ones. */
  fingerprint(isAsked: (file: string) => boolean = () => true): string {
    const hash = createHash('sha256')
    for (const file of this.#files)
      if (isAsked(file)) hash.update(file).update(readFileSync(path.join(this.directory, file)))
    return hash.digest('hex').slice(0, 16)
  }

  #listFiles(): string[] {
    const listed = COPIED.flatMap((name) => {
      const full = path.join(this.directory, name)
      if (!statSync(full).isDirectory()) return [name]
      return readdirSync(full, { recursive: true, encoding: 'utf8' }).map((file) => path.posix.join(name, file))
    })
    return listed.filter((file) => statSync(path.join(this.directory, file)).isFile()).sort()
  }

  /** Runs `work` while the bug is in the copy. */
  with<T>(mutant: Mutant, work: () => Promise<T>): Promise<T> {
    return this.edit(mutant.file, (source) => plant(mutant, source), work)
  }

  /** Runs `work` with one file temporarily replaced. */
  async edit<T>(file: string, change: (source: string) => string, work: () => T | Promise<T>): Promise<T> {
    const full = path.join(this.directory, file)
    const original = readFileSync(full, 'utf8')
    writeFileSync(full, change(original))
    try {
      this.#transpile([file])
      return await work()
    } finally {
      writeFileSync(full, original)
      this.#transpile([file])
    }
  }

  close(): void {
    process.off('exit', this.#close)
    this.#close()
  }
}

/** The transpiled module of a source file, relative to the directory of a working copy. */
export function compiled(file: string): string {
  return `./${COMPILED}/${file.replace(/\.ts$/, '.js')}`
}

/** Counts the occurrences of a mutant's anchor, which must be 1. */
export function placesOf(mutant: Mutant, source: string): number {
  return source.split(mutant.before).length - 1
}

/** Returns the mutated source. Throws unless the anchor is unique. */
export function plant(mutant: Mutant, source: string): string {
  const places = placesOf(mutant, source)
  if (places !== 1) throw new Error(`${mutant.id}: its text occurs ${places} times in ${mutant.file}`)
  // Not `replace` with a string: that gives `$` a meaning.
  return source.split(mutant.before).join(mutant.after)
}

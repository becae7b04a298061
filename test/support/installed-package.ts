/** Copies of the built package, which a test can replace under a running process. */
import { execFileSync } from 'node:child_process'
import { appendFileSync, cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ROOT } from './places.ts'

const FILES = ['package.json', 'dist', 'src/console/static']

/** Replaces the package in `target` as npm does: it removes all the old files, and then writes the new ones. */
export function install(source: string, target: string): void {
  for (const name of FILES) rmSync(path.join(target, name), { recursive: true, force: true })
  for (const name of FILES) cpSync(path.join(source, name), path.join(target, name), { recursive: true })
}

/** Returns a temporary folder with the package in `source`, which uses the repository's dependencies. */
export function installCopy(source: string): string {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-installed-'))
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(directory, 'node_modules'))
  install(source, directory)
  return directory
}

/** Returns a temporary folder with a second build of the current sources, which differ by a comment. */
export function buildAgain(): string {
  const directory = installCopy(ROOT)
  for (const name of ['src', 'shard-map', 'tools', 'tsconfig.json'])
    cpSync(path.join(ROOT, name), path.join(directory, name), { recursive: true })
  appendFileSync(path.join(directory, 'src/index.ts'), '// Another build.\n')
  execFileSync(process.execPath, ['tools/dev/bundle.mjs'], { cwd: directory })
  return directory
}

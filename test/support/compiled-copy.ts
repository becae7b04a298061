/** Compiles a copy of the repository that a test runs repeatedly, because stripping its types would slow each start. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from './places.ts'

const COMPILER = path.join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')

/**
 * Compiles the sources into the copy's `dist` without type checking: the copy may contain a mutant or predate the
 * installed packages.
 */
export function compileCopy(directory: string): string {
  const settings = path.join(directory, 'tsconfig.copy.json')
  // Not incremental, because the build info is in `node_modules`, which the copy shares with the repository.
  const compilerOptions = { noCheck: true, declaration: false, incremental: false, tsBuildInfoFile: null }
  const include = ['src', 'shard-map', 'tools']
  writeFileSync(settings, JSON.stringify({ extends: './tsconfig.json', compilerOptions, include }))
  execFileSync(process.execPath, [COMPILER, '-p', settings], { stdio: ['ignore', 'inherit', 'inherit'] })
  return path.join(directory, 'dist')
}

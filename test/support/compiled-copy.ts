/** Compiles a copy of the repository that a test starts several times: `tsx` would translate hundreds of files at each start, because it has never seen their paths. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from './places.ts'

const COMPILER = path.join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')

/** Compiles the sources, without tests, into `dist` of the copy. Types are not checked: the copy may hold a planted bug, or be older than the installed packages. */
export function compileCopy(directory: string): string {
  const settings = path.join(directory, 'tsconfig.copy.json')
  // Not incremental: that record lies in `node_modules`, which the copy shares with the repository.
  const compilerOptions = { noCheck: true, declaration: false, incremental: false, tsBuildInfoFile: null }
  const include = ['src', 'shard-map', 'tools']
  writeFileSync(settings, JSON.stringify({ extends: './tsconfig.json', compilerOptions, include }))
  execFileSync(process.execPath, [COMPILER, '-p', settings], { stdio: ['ignore', 'inherit', 'inherit'] })
  return path.join(directory, 'dist')
}

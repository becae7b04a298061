/**
 * Checks that `flotilla/client` and `flotilla/recipes` need no newer syntax than `TARGETS` have, and no newer built-ins
 * than the `lib` of tsconfig.web.json. docs/guides/javascript.md names these runtimes, and .ci/nightly tests the oldest
 * Deno and Bun.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'

const ROOT = path.resolve(import.meta.dirname, '../..')
const PROJECT = 'tsconfig.web.json'
/** esbuild has no target for Bun, whose engine is Safari's. */
const TARGETS = ['chrome128', 'firefox135', 'safari18.4', 'deno2.1']

function bundle(target) {
  return build({
    absWorkingDir: ROOT,
    entryPoints: JSON.parse(readFileSync(path.join(ROOT, PROJECT), 'utf8')).files,
    outdir: 'unwritten',
    write: false,
    bundle: true,
    // The library's chunks also hold the exports that only a store uses.
    treeShaking: false,
    format: 'esm',
    target,
    metafile: true,
  })
}

const [newest, oldest] = await Promise.all([bundle('esnext'), bundle(TARGETS)])
const problems = []
if (newest.outputFiles.some(({ hash }, i) => hash !== oldest.outputFiles[i].hash))
  problems.push(`the code has syntax, such as \`using\`, that one of ${TARGETS.join(', ')} lacks`)

// Imports of types reach most of the server, so only errors in the files that are loaded count.
const loaded = new Set(Object.keys(newest.metafile.inputs))
const tsc = spawnSync('npx', ['tsc', '-p', PROJECT, '--pretty', 'false'], { cwd: ROOT, encoding: 'utf8' })
const errors = tsc.stdout.split('\n').filter((line) => /\berror TS\d+/.test(line))
if (tsc.status !== 0 && errors.length === 0) problems.push(`tsc failed: ${tsc.error ?? tsc.stderr}`)
for (const line of errors) {
  const file = /^(.+?\.ts)\(/.exec(line)?.[1]
  if (file === undefined || loaded.has(file)) problems.push(line)
}

for (const problem of problems) console.error(`${PROJECT}: ${problem}`)
process.exitCode = problems.length > 0 ? 1 : 0

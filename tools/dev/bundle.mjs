/**
 * Build step: bundles the library into `dist/library/` and the CLI into `dist/tools/program/`, so that Node loads a few
 * files instead of about 600 modules. npm packages stay external, and source maps make stack traces name source files.
 * A profiled CLI runs the unbundled modules, because profilers ignore source maps. Both bundles start their threads and
 * processes from `dist/library/workers/`. The step also gives all code the id of the build.
 */
import { appendFileSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'
import { buildInfoOf } from './build-info.mjs'
import { DirectImports } from './direct-imports.mjs'
import { toLineMap } from './line-map.mjs'

const ROOT = path.resolve(import.meta.dirname, '../..')
const LIBRARY = 'dist/library'
const WORKERS = 'dist/library/workers'
const PROGRAM = 'dist/tools/program'
const REQUIRE_SHIM = 'src/bundling/index.ts'
/** Evaluates an application's machine modules, which must see the same classes when they import `flotilla`. */
const MACHINE_WORKER = 'src/machine-modules/machine-worker.ts'
const SNAPSHOT_WORKER = 'src/storage/raft-snapshots/worker.ts'
const MACHINE_MAIN = 'src/machine-modules/machine-main.ts'
/** The bundled files of the entry points that the code starts by path. */
const STARTED = {
  [SNAPSHOT_WORKER]: `${WORKERS}/snapshot-worker.js`,
  [MACHINE_MAIN]: `${WORKERS}/machine-main.js`,
  [MACHINE_WORKER]: `${LIBRARY}/machine-worker.js`,
}
const ENTRY_URL =
  /new URL\(\s*import\.meta\.url\.endsWith\('\.ts'\) \? '(\.\/[\w-]+\.ts)' : '[^']+',\s*import\.meta\.url,?\s*\)/

const MANIFEST = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
const NODE_MIN = MANIFEST.engines.node.replace('>=', '')
const INFO = buildInfoOf(ROOT)
const BUILD_ID = 'src/installation/build-id.ts'
const BUILD_ID_TEXT = `export const BUILD_ID = '${INFO.build}'\n`

const sourceOf = (file) => path.relative(ROOT, file).replaceAll(path.sep, '/')
const compiledOf = (source) => `dist/${source.replace(/\.ts$/, '.js')}`
const relativeUrl = (directory, file) => path.posix.relative(directory, file)

/**
 * Rewrites `import.meta.url`, so that modules find their adjacent files as they would unbundled. Inside an application's
 * bundle, the pattern does not match, and a module sees that bundle's URL, or none.
 */
function withModuleUrl(text, file, outdir) {
  const url = `import.meta.url?.replace(${new RegExp(`/${outdir}/[^/]+$`)}, '/${compiledOf(sourceOf(file))}')`
  const rewrite = (part) => part.replaceAll('import.meta.url', () => url)
  const [expression, name] = ENTRY_URL.exec(text) ?? []
  if (name === undefined) return rewrite(text)
  // The path of an entry point must be a literal, so that tools which trace an application's files can follow it.
  const entry = relativeUrl(outdir, STARTED[sourceOf(path.resolve(path.dirname(file), name))])
  const literal = `new URL('${entry.startsWith('.') ? entry : `./${entry}`}', import.meta.url)${expression.replaceAll(/[^\n]/g, '')}`
  return text.split(expression).map(rewrite).join(literal)
}

function sources(outdir, imports) {
  return {
    name: 'sources',
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, ({ path: file }) => {
        const text =
          sourceOf(file) === BUILD_ID ? BUILD_ID_TEXT : withModuleUrl(readFileSync(file, 'utf8'), file, outdir)
        return { contents: imports?.rewrite(text, file) ?? text, loader: 'ts' }
      })
    },
  }
}

/** Keeps `REQUIRE_SHIM` unbundled; see its comment. */
function externalShim(outdir) {
  return {
    name: 'external shim',
    setup({ onResolve }) {
      onResolve({ filter: /[\\/]bundling[\\/]index\.ts$/ }, () => ({
        path: relativeUrl(outdir, compiledOf(REQUIRE_SHIM)),
        external: true,
      }))
    },
  }
}

/** `entries` maps output names to sources. They share their chunks, and therefore their classes. */
async function bundle(outdir, entries, imports) {
  rmSync(path.join(ROOT, outdir), { recursive: true, force: true })
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: Object.entries(entries).map(([out, source]) => ({ in: path.join(ROOT, source), out })),
    outdir,
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: `node${NODE_MIN}`,
    logLevel: 'warning',
    sourcemap: true,
    sourcesContent: false,
    metafile: true,
    plugins: [sources(outdir, imports), externalShim(outdir)],
  })
  for (const name of Object.keys(metafile.outputs).filter((output) => output.endsWith('.js'))) {
    const file = path.join(ROOT, name)
    const map = JSON.parse(readFileSync(`${file}.map`, 'utf8'))
    writeFileSync(`${file}.map`, JSON.stringify(toLineMap(map, readFileSync(file, 'utf8'))))
  }
}

/**
 * The code reads these through computed paths, which tracers such as @vercel/nft cannot follow. A literal in the library
 * would make an application's bundler process them, so they are named in the worker, which it only traces or copies.
 */
function nameDataFiles() {
  const consoleFiles = ['dist/src/console', 'src/console/static'].flatMap((folder) =>
    readdirSync(path.join(ROOT, folder), { recursive: true }).map((name) => sourceOf(path.join(ROOT, folder, name))),
  )
  const urls = ['dist/build-info.json', ...consoleFiles.filter((file) => /\.(js|css|svg)$/.test(file))].map(
    (file) => `  visit(new URL('${relativeUrl(WORKERS, file)}', import.meta.url))\n`,
  )
  appendFileSync(path.join(ROOT, STARTED[SNAPSHOT_WORKER]), `export function dataFiles(visit) {\n${urls.join('')}}\n`)
}

async function bundleLibrary() {
  const entries = Object.values(MANIFEST.exports)
    .filter(({ types }) => types !== undefined)
    .map(({ types, default: file }) => [
      path.basename(file, '.js'),
      types.replace(/^\.\/dist\/types\/(.*)\.d\.ts$/, '$1.ts'),
    ])
  await bundle(LIBRARY, { ...Object.fromEntries(entries), 'machine-worker': MACHINE_WORKER }, new DirectImports())
  await bundle(WORKERS, { 'snapshot-worker': SNAPSHOT_WORKER, 'machine-main': MACHINE_MAIN }, new DirectImports())
  nameDataFiles()
  const worker = compiledOf(MACHINE_WORKER)
  const bundled = relativeUrl(path.posix.dirname(worker), STARTED[MACHINE_WORKER])
  writeFileSync(path.join(ROOT, worker), `import '${bundled}'\n`)
}

async function bundleProgram() {
  await bundle(PROGRAM, { flotilla: 'tools/flotilla.ts' })
  const entry = path.join(ROOT, 'dist/tools/flotilla.js')
  // An incremental build may have left the previous generated entry in place.
  if (!readFileSync(entry, 'utf8').includes('./program/flotilla.js'))
    renameSync(entry, path.join(ROOT, 'dist/tools/flotilla-modules.js'))
  const text = `#!/usr/bin/env node
// An older Node would fail to parse the program, which explains nothing.
if (process.versions.node.localeCompare('${NODE_MIN}', 'en', { numeric: true }) < 0) {
  console.error(\`error: flotilla requires Node ${NODE_MIN} or later, but this is \${process.version}\`)
  process.exit(2)
}
process.setSourceMapsEnabled(true)
const isProfiled = process.execArgv.some((word) => /^--(perf|prof|cpu-prof|heap-prof)/.test(word))
await import(isProfiled ? './flotilla-modules.js' : './program/flotilla.js')
`
  writeFileSync(entry, text)
}

await Promise.all([bundleLibrary(), bundleProgram()])
writeFileSync(path.join(ROOT, compiledOf(BUILD_ID)), BUILD_ID_TEXT)
writeFileSync(path.join(ROOT, 'dist/build-info.json'), `${JSON.stringify(INFO)}\n`)

/**
 * Build step: bundles the CLI into `dist/tools/program/`, so that Node loads a few files instead of about 600 modules.
 * npm packages stay external, and source maps make stack traces name source files. A profiled process runs the
 * unbundled modules, because profilers ignore source maps.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { toLineMap } from './line-map.mjs'

const ROOT = path.resolve(path.dirname(fileURLToPath(import.meta.url)), '../..')
const ENTRY = path.join(ROOT, 'dist', 'tools', 'flotilla.js')
const MODULES = path.join(path.dirname(ENTRY), 'flotilla-modules.js')
const OUT = path.join(path.dirname(ENTRY), 'program')

/** Rewrites `import.meta.url`, so that modules find their adjacent files as they would unbundled. */
const places = {
  name: 'places',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path: file }) => {
      const text = readFileSync(file, 'utf8')
      if (!text.includes('import.meta.url')) return undefined
      const compiled = path.join(ROOT, 'dist', path.relative(ROOT, file)).replace(/\.ts$/, '.js')
      const relative = path.relative(OUT, compiled).replaceAll(path.sep, '/')
      return {
        contents: text.replaceAll('import.meta.url', `new URL('${relative}', import.meta.url).href`),
        loader: 'ts',
      }
    })
  },
}

rmSync(OUT, { recursive: true, force: true })
const { metafile } = await build({
  entryPoints: [path.join(ROOT, 'tools', 'flotilla.ts')],
  outdir: OUT,
  bundle: true,
  splitting: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  target: 'node20.19',
  logLevel: 'warning',
  sourcemap: true,
  sourcesContent: false,
  metafile: true,
  plugins: [places],
})
for (const file of Object.keys(metafile.outputs).filter((name) => name.endsWith('.js'))) {
  const map = JSON.parse(readFileSync(`${file}.map`, 'utf8'))
  writeFileSync(`${file}.map`, JSON.stringify(toLineMap(map, readFileSync(file, 'utf8'))))
}
const entry = `#!/usr/bin/env node
process.setSourceMapsEnabled(true)
const isProfiled = process.execArgv.some((word) => /^--(perf|prof|cpu-prof|heap-prof)/.test(word))
await import(isProfiled ? './flotilla-modules.js' : './program/flotilla.js')
`
// An incremental build may have left the previous generated entry in place.
if (!readFileSync(ENTRY, 'utf8').includes('./program/flotilla.js')) renameSync(ENTRY, MODULES)
writeFileSync(ENTRY, entry)

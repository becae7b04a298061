/**
 * A step of `npm run build`: puts the whole command line into a few files in `dist/tools/program/` and has its entry, `dist/tools/flotilla.js`, run those. Node then reads and links
 * them instead of some six hundred modules, and whatever is started takes less processor time for it. Packages of npm stay outside. Nothing is shortened, so that stack traces name the functions of the
 * sources. A process that is profiled runs the modules one by one, because a profile is read by their files.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { encloseChunk } from './enclose-chunk.mjs'

const ROOT = path.resolve(path.dirname(fileURLToPath(import.meta.url)), '../..')
const ENTRY = path.join(ROOT, 'dist', 'tools', 'flotilla.js')
const MODULES = path.join(path.dirname(ENTRY), 'flotilla-modules.js')
const OUT = path.join(path.dirname(ENTRY), 'program')

/** A module that looks for files beside itself finds them where it would without the bundle. */
const places = {
  name: 'places',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path: file }) => {
      const text = readFileSync(file, 'utf8')
      if (/^export (let|var) /m.test(text))
        throw new Error(`${file} exports a variable, whose changes other chunks would miss: export a function`)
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
  metafile: true,
  plugins: [places],
})
for (const [file, output] of Object.entries(metafile.outputs)) {
  // The entry awaits at its top level, and no request passes through it.
  if (path.basename(file) !== 'flotilla.js') writeFileSync(file, encloseChunk(readFileSync(file, 'utf8'), output))
}
const entry = `#!/usr/bin/env node
import './memory-reducer.js'
const isProfiled = process.execArgv.some((word) => /^--(perf|prof|cpu-prof|heap-prof)/.test(word))
await import(isProfiled ? './flotilla-modules.js' : './program/flotilla.js')
`
// The compiler writes only what has changed, so the last build's entry may still be there.
if (!readFileSync(ENTRY, 'utf8').includes('./program/flotilla.js')) renameSync(ENTRY, MODULES)
writeFileSync(ENTRY, entry)

/** Wrapping a bundle chunk in a function preserves its behaviour, and lets V8 treat its bindings as constants. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { ROOT } from '../support/places.ts'

const { encloseChunk } = await import(pathToFileURL(path.join(ROOT, 'tools/dev/enclose-chunk.mjs')).href)

const CHUNK = [
  'import {\n  one,\n  two as second\n} from "./other.mjs";',
  'var FOUR = 4;',
  'import { hostname } from "node:os";',
  'function addedUp() { return one + second + FOUR; }',
  'function host() { return hostname(); }',
  'export {\n  addedUp as sum,\n  host,\n  one\n};\n',
].join('\n')
const OUTPUT = {
  imports: [{ kind: 'import-statement' }, { kind: 'import-statement' }],
  exports: ['sum', 'host', 'one'],
}
const MAIN = `
  const { sum, host, one } = await import('./chunk.mjs')
  process.getBuiltinModule('os').hostname = () => 'replaced'
  process.getBuiltinModule('module').syncBuiltinESMExports()
  process.exitCode = [sum(), host(), one].join() === '7,replaced,1' ? 0 : 1`

test('exports keep their names and values, imports from Node stay live, and all other names are constants', (t) => {
  const cwd = mkdtempSync(path.join(tmpdir(), 'flotilla-chunk-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  writeFileSync(path.join(cwd, 'other.mjs'), 'export var one = 1, two = 2')
  writeFileSync(path.join(cwd, 'chunk.mjs'), encloseChunk(CHUNK, OUTPUT))
  const words = ['--print-bytecode', '--print-bytecode-filter=addedUp', '--input-type=module', '-e', MAIN]
  const bytecode = execFileSync(process.execPath, words, { cwd, encoding: 'utf8' })
  assert.equal(bytecode.match(/LdaImmutable/g)?.length, 3, bytecode)
})

test('the build fails if a string contains a line that resembles an import or export', () => {
  assert.throws(() => encloseChunk(`var help = \`\nimport "x";\n\`;\n${CHUNK}`, OUTPUT), /the imports of a chunk/)
  assert.throws(() => encloseChunk(`var help = \`\nexport { x };\n\`;\n${CHUNK}`, OUTPUT), /the exports of a chunk/)
})

/** The regular expressions of the shipped code must take linear time, because most of them meet untrusted text. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { blankText } from './support/blank-text.ts'
import { ROOT } from './support/places.ts'
import { slowRepetition } from './tidy/backtracking.ts'

/** Superlinear literals, and expressions that are built at run time, each with the reason why it is harmless. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  'src/console/parts/kv/value-text.ts RegExp': 'nothing follows its one repetition, so no attempt fails late',
  'src/machine-modules/launch.ts /(?:"(?:\\\\.|[^"\\\\])*"|[^ "])+/g': 'reads NODE_OPTIONS',
  'src/recipes/collection/record-json.ts RegExp': 'is anchored, and each character has one way to match',
  'src/storage/engines/engine-error.ts /\\block\\b.*(held|unavailable)/i': "reads an engine's message",
  'src/storage/engines/level/compaction-space.ts RegExp': "reads LevelDB's statistics",
  'src/storage/engines/level/undo/undo-file.ts RegExp': 'joins two literals',
  'src/storage/engines/rocks/open-rocks.ts RegExp': 'matches one fixed name',
  'tools/backup/restore/jobs.ts RegExp': 'each attempt begins with a folder name and reads at most four segments',
}

function findings(source: string): string[] {
  const { code, expressions } = blankText(source)
  const slow = expressions.filter((expression) => slowRepetition(expression) !== undefined)
  return [...slow.map(String), ...(code.match(/\bRegExp(?=\()/g) ?? [])]
}

test('superlinear expressions are found', () => {
  const repeatingOneCharacter = [/\.?0*$/, /^\s*x/m, /\}\s*\r\s*\{/, /^(a+)+$/]
  const repeatingMore = [/(?:ab)+$/, /^(?:ab)*(?:ab)*$/, /^(?:ab|a|b)*$/, /<a>.*<\/a>/]
  for (const expression of [...repeatingOneCharacter, ...repeatingMore])
    assert.deepEqual(findings(`text.replace(${expression}, '')`), [String(expression)])
  assert.deepEqual(findings(`\`\${/0*$/.test(text)}\``), ['/0*$/'])
  assert.deepEqual(findings('new RegExp(text)'), ['RegExp'])
})

test('linear expressions, comments and divisions are not', () => {
  for (const expression of [/(?<!0)0+$/, /0{1,9}$/, /0*$/y, /^(?:ab)+$/, /^[\w-]{1,64}\.\d+$/])
    assert.deepEqual(findings(`text.replace(${expression}, '')`), [])
  assert.deepEqual(findings('a = b /c+$/ d // /0*$/'), [])
})

test('the shipped code has no superlinear expression but the exceptions', () => {
  const names = globSync('{src,shard-map,tools}/**/*.{ts,mjs}', { cwd: ROOT, exclude: ['tools/dev/**'] })
  const found = names.flatMap((name) =>
    findings(readFileSync(path.join(ROOT, name), 'utf8')).map((finding) => `${name} ${finding}`),
  )
  assert.deepEqual(found.toSorted(), Object.keys(EXCEPTIONS).toSorted())
})

/** Suggested commands work when they are pasted, even if a key or a file starts with a dash. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { shellOperands, shellOption } from '../../../tools/cli/index.ts'
import { withTarget } from '../../../tools/cli/suggestion.ts'
import { splitWords } from '../../../tools/shell/shell.ts'
import { startFakeGateway } from '../../support/cli/fake-gateway.ts'
import { type Ran, run } from '../../support/cli/run.ts'

function paste(line: string): Promise<Ran> {
  const split = splitWords(line)
  assert(split.ok, line)
  return run(split.words.slice(1))
}

function firstSuggestion({ stderr }: Ran): string {
  return /try: (.*?)(?: {2}|$)/m.exec(stderr)?.[1] ?? assert.fail(stderr)
}

function enterEmptyFolder(t: TestContext): void {
  const before = process.cwd()
  const folder = mkdtempDisposableSync(path.join(tmpdir(), 'flotilla-suggestion-'))
  process.chdir(folder.path)
  t.after(() => {
    process.chdir(before)
    folder.remove()
  })
}

test('the target precedes the separator, after which no word is an option', () => {
  for (const [suggestion, expected] of [
    ['flotilla get -- -e    reads it', 'flotilla get -e host -- -e    reads it'],
    ["flotilla get 'a -- -e b'", "flotilla get 'a -- -e b' -e host"],
    ['flotilla get -e other -- -k', 'flotilla get -e other -- -k'],
    ['flotilla restore b --to-dir=-d', 'flotilla restore b --to-dir=-d'],
  ] as const)
    assert.equal(withTarget(suggestion, { endpoint: 'host' }, {}), expected)
})

test('operands and option values keep a leading dash', async (t) => {
  const gateway = await startFakeGateway()
  t.after(() => gateway.close())
  const pasteAtGateway = (line: string) => paste(withTarget(line, { endpoint: gateway.endpoint }, {}))
  for (const key of ['-g', '-e', '-old', '--', '--help', "-a 'b'"]) {
    gateway.put(key, key)
    assert.equal((await pasteAtGateway(`flotilla get ${shellOperands(key)}`)).stdout, key)
    const scanned = await pasteAtGateway(`flotilla scan ${shellOption('--start', key)} --limit 1 -o ndjson`)
    assert.equal(JSON.parse(scanned.stdout).key, key)
  }
})

test('the command that resumes an export keeps a prefix and a file with a leading dash', async (t) => {
  enterEmptyFolder(t)
  const gateway = await startFakeGateway()
  t.after(() => gateway.close())
  for (const key of ['-old/a', 'other']) gateway.put(key, 'v')
  writeFileSync('-out', '')
  const refused = await run(['-e', gateway.endpoint, 'export', '--file=-out', '--', '-old/'])
  assert.equal((await paste(firstSuggestion(refused))).exitCode, 0)
  assert.equal(JSON.parse(readFileSync('-out', 'utf8')).key, '-old/a')
})

test('the command that validates an existing configuration keeps its file', async (t) => {
  enterEmptyFolder(t)
  const init = () => run(['init', '--', '-my store.yaml'])
  assert.equal((await init()).exitCode, 0)
  assert.equal((await paste(firstSuggestion(await init()))).exitCode, 0)
})

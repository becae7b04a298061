/** The CLI as a real process: pipes, signals, files and exit codes. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import { type FakeGateway, sendJson, startFakeGateway } from '../support/cli/fake-gateway.ts'
import { FLOTILLA } from '../support/places.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

let gateway: FakeGateway

before(async () => {
  gateway = await startFakeGateway()
})
after(() => gateway.close())
beforeEach(() => {
  gateway.misbehaviour = undefined
})

function start(...words: readonly string[]): ChildProcess {
  return spawn(process.execPath, [...FLOTILLA, ...words], { env: environment() })
}

function environment(): NodeJS.ProcessEnv {
  return { ...process.env, FLOTILLA_ENDPOINT: gateway.endpoint }
}

/** Runs `line` in a shell in which `flotilla` invokes the CLI. */
function startInShell(line: string): ChildProcess {
  const script = `flotilla() { "${process.execPath}" ${FLOTILLA.join(' ')} "$@"; }; ${line}`
  return spawn('sh', ['-c', script], { env: environment() })
}

async function ended(child: ChildProcess): Promise<{ code: unknown; stdout: Buffer; stderr: string }> {
  const stdout: Buffer[] = []
  const stderr: Buffer[] = []
  child.stdout?.on('data', (chunk: Buffer) => stdout.push(chunk))
  child.stderr?.on('data', (chunk: Buffer) => stderr.push(chunk))
  const [code] = (await once(child, 'close')) as unknown[]
  return { code, stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr).toString('utf8') }
}

test('binary values round-trip through pipes', async () => {
  const value = Buffer.alloc(1024 * 1024, 'flotilla\0\xff', 'latin1')
  const put = start('put', 'big', '-')
  put.stdin?.end(value)
  assert.equal((await ended(put)).code, 0)
  const got = await ended(start('get', 'big'))
  assert.equal(got.code, 0)
  assert.ok(got.stdout.equals(value), `${got.stdout.length} bytes`)
})

test('errors have their exit code and leave standard output empty', async () => {
  const { code, stdout, stderr } = await ended(start('get', 'nothing'))
  assert.deepEqual([code, stdout.length], [3, 0])
  assert.match(stderr, /^error: KEY_NOT_FOUND: /)
})

test('exits quietly when the reader closes the pipe', async () => {
  let pages = 0
  gateway.misbehaviour = (_asked, response) => {
    const items = Array.from({ length: 1000 }, () => ({
      key: 'k',
      value: 'v'.repeat(100),
      encoding: 'utf8',
      revision: 1,
    }))
    sendJson(response, 200, { items, next: String(++pages) })
    return true
  }
  const child = start('scan', '-o', 'ndjson')
  child.stdout?.once('data', () => child.stdout?.destroy())
  const { code, stderr } = await ended(child)
  assert.deepEqual([code, stderr], [0, ''])
})

test('a closed pipe hides neither an interruption nor a failure', async (t) => {
  const closePipes = ({ stdout, stderr }: ChildProcess) => {
    for (const pipe of [stdout, stderr]) pipe?.destroy()
  }
  const exporting = start('export', '--file', path.join(temporaryDirectory(t), 'partial'))
  let pages = 0
  gateway.misbehaviour = ({ method, url }, response) => {
    if (method !== 'GET' || !/^\/kv(\?|$)/.test(url)) return false
    // This is what `execFile` does at its timeout.
    if (++pages === 2) {
      closePipes(exporting)
      exporting.kill('SIGTERM')
    }
    sendJson(response, 200, {
      items: [{ key: `k${pages}`, value: '', encoding: 'utf8', revision: 1 }],
      next: `${pages}`,
    })
    return true
  }
  assert.equal((await ended(exporting)).code, 130)
  gateway.misbehaviour = undefined
  const failing = start('get', 'nothing')
  closePipes(failing)
  assert.equal((await ended(failing)).code, 3)
})

test('a script runs to its end after the reader has closed the pipe', async () => {
  gateway.misbehaviour = ({ url }, response) => {
    if (url === '/version') sendJson(response, 200, { store: 's1' })
    return url === '/version'
  }
  const child = start('shell')
  child.stdout?.destroy()
  child.stdin?.end('put first 1\nscan -o ndjson\nput last 1\n')
  const { code, stderr } = await ended(child)
  assert.deepEqual([code, gateway.records.has('last')], [0, true], stderr)
})

test('Ctrl-C exits with 130', async () => {
  const asked = new Promise<void>((resolve) => {
    gateway.misbehaviour = () => {
      resolve()
      return true
    }
  })
  const child = start('get', 'k')
  const end = ended(child)
  await asked
  child.kill('SIGINT')
  assert.deepEqual((await end).code, 130)
})

test('a write error on standard output exits with 1, and one on standard error is ignored', async (context) => {
  if (!existsSync('/dev/full')) {
    context.skip('SKIPPED: this system has no /dev/full')
    return
  }
  gateway.put('k', 'v')
  const failures = ['get k', 'export', 'version', '--help', 'completion bash'].map(async (words) => {
    const { code, stderr } = await ended(startInShell(`flotilla ${words} > /dev/full`))
    const sentence = 'error: DISK_FULL: standard output cannot be written: the disk is full\n'
    const next =
      words === 'export' ? '  try: flotilla export --file FILE --resume -e URL    resume from a partial file\n' : ''
    assert.deepEqual([code, stderr.replace(/http:\S+/, 'URL')], [1, sentence + next], words)
  })
  await Promise.all(failures)
  const { code, stdout } = await ended(
    startInShell('flotilla get nothing 2> /dev/full; echo $?; flotilla get k 2> /dev/full'),
  )
  assert.deepEqual([code, stdout.toString()], [0, '3\nv'])
})

test('rejects arguments with invalid UTF-8, but accepts a literal U+FFFD', async (context) => {
  if (process.platform !== 'linux') {
    context.skip('SKIPPED: only Linux knows the bytes of arguments')
    return
  }
  gateway.records.clear()
  // A key and a value as sent by a terminal that does not use UTF-8.
  for (const line of ['flotilla put "$(printf "stra\\337e")" x', 'flotilla put x "$(printf "stra\\337e")"']) {
    const { code, stdout, stderr } = await ended(startInShell(line))
    assert.deepEqual([code, stdout.length, gateway.records.size], [2, 0, 0], stderr)
    assert.equal(
      stderr,
      'error: INVALID_ARGUMENT: the argument stra\\xdfe is not UTF-8, and would lose bytes\n  try: flotilla get --key-base64 c3RyYd9l    for a key\n  try: flotilla put KEY - < FILE    for a value\n',
    )
  }
  assert.equal((await ended(start('put', 'x', 'a \ufffd'))).code, 0)
  assert.equal(gateway.records.get('x')?.value.toString(), 'a \ufffd')
  assert.equal((await ended(start('put', '--key-base64', 'c3RyYd9l', 'x'))).code, 0)
  assert.ok(gateway.records.has('stra\u00dfe'))
})

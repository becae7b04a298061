/**
 * Checks the manual against the build. Example programs must print the output in their comments, configurations must
 * load, and the tour's commands run against a cluster with only the addresses replaced.
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { SCHEDULERS } from '../../shard-map/index.ts'
import { type Broker, startBroker } from '../../src/broker/index.ts'
import { loadConfig } from '../../src/config/index.ts'
import { connect } from '../../src/index.ts'
import { type RunningNode, startNode } from '../../src/node/index.ts'
import { Queue } from '../../src/recipes/index.ts'
import { http } from '../../tools/dev/cluster/http.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { CA, SERVER, STRANGER } from '../support/certificates.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { codeBlocks, promisedOutput } from '../support/markdown.ts'
import { ROOT } from '../support/places.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const DOCUMENTS = [
  'README.md',
  ...readdirSync(path.join(ROOT, 'docs'), { recursive: true }).map((name) => `docs/${name}`),
].filter((name) => name.endsWith('.md'))
const textOf = (name: string): string => readFileSync(path.join(ROOT, name), 'utf8')
const PROGRAM = path.join(ROOT, 'dist/tools/flotilla.js')
/** Third-party packages that the examples import. */
const BESIDE = ['classic-level', 'keyv', 'unstorage', 'zod']
const PYTHON = process.env.PYTHON_BIN ?? 'python3'
const STORES = ['s1', 's2', 's3']
const READY_MS_MAX = 60_000
const run = promisify(execFile)

const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-readme-'))
const nodes: RunningNode[] = []
let broker: Broker | undefined
let addresses: Readonly<Record<string, string>> = {}

/** Three stores in this process, over a broker: what `npm start` runs, on free ports. */
before(async () => {
  assert.ok(existsSync(PROGRAM), 'the build is missing: npm run build')
  // Make it a separate project, independent of parent directories.
  writeFileSync(path.join(directory, 'package.json'), '{ "private": true, "type": "module" }')
  mkdirSync(path.join(directory, 'node_modules'))
  symlinkSync(ROOT, path.join(directory, 'node_modules', 'flotilla'))
  for (const name of BESIDE) {
    symlinkSync(path.join(ROOT, 'node_modules', name), path.join(directory, 'node_modules', name))
  }
  broker = await startBroker({ host: '127.0.0.1', port: 0 })
  const ports = [await freePort(), await freePort(), await freePort()]
  const configs = STORES.map((id, index) =>
    configOf({
      'store.id': id,
      'store.dir': path.join(directory, id),
      'transport.servers': broker?.url ?? '',
      'transport.embedded': 'false',
      'gateway.listen': `127.0.0.1:${ports[index]}`,
      'observability.log.level': 'error',
    }),
  )
  nodes.push(...(await Promise.all(configs.map((config) => startNode(config)))))
  await poll('every store can serve', READY_MS_MAX, () => nodes.every((node) => node.notReady().length === 0))
  // A leader transfer could interrupt an example.
  for (const name of SCHEDULERS)
    await poll(`${name} is paused`, READY_MS_MAX, async () => {
      const request = { method: 'POST', path: `/admin/schedulers/${name}/pause`, body: '{"seconds":3600}' }
      return (await http(`127.0.0.1:${ports[0]}`, request)).status === 200
    })
  addresses = {
    '127.0.0.1:8080': `127.0.0.1:${ports[0]}`,
    '127.0.0.1:8081': `127.0.0.1:${ports[1]}`,
    '127.0.0.1:8082': `127.0.0.1:${ports[2]}`,
    'nats://127.0.0.1:4222': broker.url,
  }
})

after(async () => {
  await Promise.all(nodes.map((node) => node.stop()))
  await broker?.stop()
  rmSync(directory, { recursive: true, force: true })
})

function configOf(flags: Readonly<Record<string, string>>) {
  const loaded = loadConfig({ flags, env: {} })
  assert.ok(loaded.ok, loaded.ok ? '' : loaded.errors.join('\n'))
  return loaded.config
}

function withAddresses(text: string): string {
  return Object.entries(addresses).reduce((result, [ours, theirs]) => result.replaceAll(ours, theirs), text)
}

describe('example programs', () => {
  const scripts = DOCUMENTS.flatMap((name) => ['js', 'ts'].flatMap((language) => codeBlocks(textOf(name), language)))
  const programs = scripts.filter((script) => script.startsWith('// '))

  it('are found', () => assert.ok(programs.length >= 6, `${programs.length} programs`))

  for (const script of programs) {
    const name = /^\/\/ (\S+\.(?:mjs|ts))$/m.exec(script)?.[1] ?? 'unnamed'
    it(`${name} prints the documented output`, async () => {
      const file = path.join(directory, name)
      writeFileSync(file, withAddresses(script))
      const { stdout, stderr } = await run(process.execPath, [file], { cwd: directory, timeout: 60_000 })
      const promised = promisedOutput(script)
      assert.ok(promised.length > 0, 'it promises nothing')
      assert.equal(stderr, '')
      assert.deepEqual(stdout.trimEnd().split('\n'), promised)
    })
  }
})

describe('Python examples', {
  skip: spawnSync(PYTHON, ['--version']).status !== 0 && 'python3 is not installed',
}, () => {
  async function addIndexes(endpoint: string, ...flags: string[]): Promise<void> {
    const [commands = ''] = codeBlocks(textOf('docs/guides/python.md'), 'sh')
    for (const command of commands.trim().split('\n'))
      await run(process.execPath, [PROGRAM, ...command.split(' ').slice(1), '-e', endpoint, ...flags])
  }

  it('print the documented output', async () => {
    const scripts = codeBlocks(textOf('docs/guides/python.md'), 'python')
    assert.equal(scripts.length, 5)
    await addIndexes(withAddresses('http://127.0.0.1:8080'))
    const options = { timeout: 60_000, env: { ...process.env, no_proxy: '127.0.0.1' } }
    for (const script of scripts) {
      const { stdout } = await run(PYTHON, ['-c', withAddresses(script)], options)
      const promised = Array.from(script.matchAll(/print\(.*\) {2}# (.*)$/gm), ([, line]) => line)
      assert.deepEqual(stdout.trimEnd().split('\n'), promised)
    }
  })

  it('work over TLS with a known CA, and stop with an unknown one', async (t) => {
    const folder = temporaryDirectory(t)
    for (const [name, pem] of Object.entries({ ...SERVER, known: CA, unknown: STRANGER.cert }))
      writeFileSync(path.join(folder, name), pem)
    const tls = { certFile: path.join(folder, 'cert'), keyFile: path.join(folder, 'key') }
    const address = `127.0.0.1:${await freePort()}`
    const advertised = address.replace('127.0.0.1', 'localhost')
    await startStore(t, {
      'gateway.listen': address,
      'gateway.advertise': advertised,
      'gateway.tls': JSON.stringify(tls),
    })
    await using db = await connect(`https://${address}`, { tls: { ca: CA } })
    await poll('the advertised address', 60_000, async () =>
      (await db.admin.stores().catch(() => [])).some((store) => store.address === advertised),
    )
    await db.put('ready', '', { timeout: 60_000 })
    await addIndexes(`https://${address}`, '--ca', path.join(folder, 'known'))
    for (const script of codeBlocks(textOf('docs/guides/python.md'), 'python')) {
      const runWith = (ca: string) =>
        run(PYTHON, ['-c', script.replaceAll('http://127.0.0.1:8080', `https://${address}`)], {
          timeout: 60_000,
          env: { ...process.env, no_proxy: '127.0.0.1', SSL_CERT_FILE: path.join(folder, ca) },
        })
      assert.match((await runWith('known')).stdout, /cat\.png|True|flags\/dark on/)
      await assert.rejects(runWith('unknown'), { code: 1, stderr: /CERTIFICATE_VERIFY_FAILED/ })
    }
  })

  it('receive the jobs of a JavaScript producer', async (t) => {
    const db = await connect(withAddresses('http://127.0.0.1:8080'))
    t.after(() => db.close())
    const queue = new Queue(db, 'thumbnails')
    for (const value of ['é', Uint8Array.of(0, 255)]) await queue.push(value)
    const [worker = ''] = codeBlocks(textOf('docs/guides/python.md'), 'python')
    const { stdout } = await run(PYTHON, ['-c', withAddresses(worker)], {
      timeout: 60_000,
      env: { ...process.env, no_proxy: '127.0.0.1' },
    })
    assert.deepEqual(stdout.trimEnd().split('\n'), ["b'\\xc3\\xa9'", "b'\\x00\\xff'", "b'cat.png'"])
    assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
  })
})

describe('example configurations', () => {
  for (const name of DOCUMENTS) {
    for (const [index, text] of codeBlocks(textOf(name), 'yaml').entries()) {
      it(`configuration ${index + 1} of ${name} loads without a warning`, () => {
        const file = path.join(directory, `${path.basename(name)}-${index}.yaml`)
        writeFileSync(file, text)
        const loaded = loadConfig({ file, env: {} })
        assert.ok(loaded.ok, loaded.ok ? '' : loaded.errors.join('\n'))
        assert.deepEqual([...loaded.warnings], [])
      })
    }
  }
})

describe('the tour', {
  skip: spawnSync('curl', ['--version']).status !== 0 && 'there is no curl on this machine',
}, () => {
  it('has curl and CLI commands that work in their order', async () => {
    const options = { cwd: ROOT, env: { ...process.env, FLOTILLA_ENDPOINT: withAddresses('http://127.0.0.1:8080') } }
    const commands = codeBlocks(textOf('docs/guides/tour.md'), 'sh')
      .flatMap((block) => block.split('\n'))
      .filter((line) => /^(curl|flotilla) /.test(line))
    assert.ok(commands.length >= 21, `${commands.length} commands`)
    for (const command of commands) {
      if (command.startsWith('flotilla ')) {
        const words = command.replace(/^flotilla/, `"${process.execPath}" "${PROGRAM}"`)
        await assert.doesNotReject(run('sh', ['-c', words], options), command)
      } else {
        const words = `${withAddresses(command)} -sS -o /dev/null -w '%{http_code}'`
        const { stdout } = await run('sh', ['-c', words], options)
        const isRefused = /If-None-Match|If-Match/.test(command)
        assert.match(stdout, isRefused ? /^412$/ : /^20[0-4]$/, `${command} answers ${stdout}`)
      }
    }
  })
})

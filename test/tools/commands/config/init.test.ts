/** `flotilla init`: generates valid files, avoids accidental overwrites and protects secrets. */
import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { loadConfig } from '../../../../src/config/index.ts'
import { run } from '../../../support/cli/run.ts'
import { scaled } from '../../../support/scale.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const HASH = `sha256:${'5f'.repeat(32)}`
const ON_TERMINAL = { isTerminal: true }

function folderOf(t: TestContext): string {
  const folder = temporaryDirectory(t)
  return folder
}

function configOf(file: string) {
  const loaded = loadConfig({ file, env: {} })
  assert(loaded.ok, loaded.ok ? '' : loaded.errors.join('\n'))
  return loaded.config
}

test('by default, writes a valid, commented single-store configuration and prints the start command', async (t) => {
  const file = path.join(folderOf(t), 'flotilla.yaml')
  const ran = await run(['init', file], ON_TERMINAL)
  assert.deepEqual([ran.exitCode, ran.stderr], [0, ''])
  assert.ok(ran.stdout.endsWith(`Next:\n  flotilla start -c ${file}\n`), ran.stdout)
  const { cluster, store, transport, gateway } = configOf(file)
  assert.deepEqual(cluster, { id: 'dev', join: false, bootstrap: { stores: ['s1'], replicas: 1, shards: 8 } })
  assert.deepEqual(store, { id: 's1', dir: './data/s1', labels: {}, memoryBytes: undefined })
  assert.deepEqual([transport.servers, transport.embedded], [['nats://127.0.0.1:4222'], 'auto'])
  assert.equal(gateway.listen.text, '127.0.0.1:8080')
  const validated = await run(['config', 'validate', file])
  assert.deepEqual(JSON.parse(validated.stdout), { file, ok: true, warnings: [] })
  const text = readFileSync(file, 'utf8')
  for (const line of [/^# .*flotilla config validate/m, /^ +# .+\n +replicas:/m, /^# .+\ngateway:/m])
    assert.match(text, line)
  assert.equal(statSync(file).mode & 0o777, 0o600)
})

test('--join writes no bootstrap section, and rejects the flags of a new cluster', async (t) => {
  const file = path.join(folderOf(t), 's2.yaml')
  assert.equal((await run(['init', file, '--join', '--bootstrap', 's1'])).exitCode, 2)
  const ran = await run(['init', file, '--join', '--id', 's2', '--replicas', '3'])
  assert.deepEqual([ran.exitCode, ran.stderr, JSON.parse(ran.stdout).others], [0, '', []])
  const { cluster, placement } = configOf(file)
  assert.deepEqual([cluster.join, placement.replicas], [true, 3])
  assert.doesNotMatch(readFileSync(file, 'utf8'), /^ +bootstrap:/m)
})

test('flags become settings, -c names the file, and --set takes precedence', async (t) => {
  const file = path.join(folderOf(t), 'other name.yaml')
  const words =
    `--id s2 --cluster shop --bootstrap s1,s2,s3 --replicas 3 --shards 16 --nats nats://10.0.0.1,nats://10.0.0.2 --embedded false
    --listen 10.0.0.9:80 --token-hash ${HASH} --label host=b --label zone=a,b --dir /var/lib/x --set raft.tickMs=20 --set placement.downAfter=90s
    --set cluster.bootstrap.shards=32 --set store.labels.rack=7`.split(/\s+/)
  const ran = await run(['init', '-c', file, ...words])
  assert.equal(ran.exitCode, 0, ran.stderr)
  const answer = JSON.parse(ran.stdout)
  assert.deepEqual(
    [answer.file, answer.written, answer.secret, answer.store, answer.address, answer.next],
    [file, true, true, 's2', '10.0.0.9:80', `flotilla start -c '${file}'`],
  )
  assert.equal(answer.others.length, 2)
  assert.match(answer.others[0], /^flotilla init '.*' --id s1 --cluster shop .* --listen HOST:PORT$/)
  const { cluster, store, transport, gateway, raft, placement } = configOf(file)
  assert.deepEqual(cluster, {
    id: 'shop',
    join: false,
    bootstrap: { stores: ['s1', 's2', 's3'], replicas: 3, shards: 32 },
  })
  assert.deepEqual(store, {
    id: 's2',
    dir: '/var/lib/x',
    labels: { host: 'b', zone: 'a,b', rack: '7' },
    memoryBytes: undefined,
  })
  assert.deepEqual([transport.servers, transport.embedded], [['nats://10.0.0.1', 'nats://10.0.0.2'], false])
  assert.deepEqual(gateway.tokens, [{ name: 'admin', role: 'admin', hash: HASH }])
  assert.deepEqual([raft.tickMs, placement.downAfter], [20, 90_000])
  // Tokens without TLS cause a warning.
  assert.match(ran.stderr, /^warning: --token-hash: .*unencrypted/)
})

test('the commands for the other members yield the same access settings', async (t) => {
  const folder = folderOf(t)
  const words = `--bootstrap s1,s2 --token-hash ${HASH} --allow-anonymous --set gateway.tls.certFile=/tls/a.crt
    --set gateway.tls.keyFile=/tls/a.key --set transport.tls.caFile=/tls/ca.crt --set raft.tickMs=20 --set store.id=s1`
  const { others, notes } = JSON.parse((await run(['init', `${folder}/s1.yaml`, ...words.split(/\s+/)])).stdout)
  assert.deepEqual([others.length, notes], [1, []])
  assert.equal((await run(others[0].replaceAll("'", '').split(' ').slice(1))).exitCode, 0)
  const [first, second] = [configOf(`${folder}/s1.yaml`), configOf(`${folder}/s2.yaml`)]
  assert.deepEqual([second.store.id, second.gateway.listen.port, second.gateway.tokens.length], ['s2', 8081, 1])
  assert.deepEqual(
    { ...second, store: first.store, gateway: { ...second.gateway, listen: first.gateway.listen } },
    first,
  )
})

test('the commands for remote members keep TLS, and name the certificate as a per-store value', async (t) => {
  for (const [words, named] of [
    ['--set gateway.tls.certFile=/a.crt --set gateway.tls.keyFile=/a.key', /own .*tls\.certFile, .*tls\.keyFile;/],
    ['--set gateway.tls={"certFile":"/a.crt","keyFile":"/a.key"}', /own .*gateway\.tls;/],
  ] as const) {
    const flags = `--bootstrap s1,s2 --listen 10.0.0.1:8080 --token-hash ${HASH} --dry-run ${words}`
    const { others, notes } = JSON.parse((await run(['init', `${folderOf(t)}/s1.yaml`, ...flags.split(' ')])).stdout)
    assert.match(others[0], /a\.crt.*a\.key/)
    assert.match(notes.join(), named)
  }
})

test('the commands for the other members name secrets and per-store values without printing them', async (t) => {
  const cases = [
    ['--nats nats://u:hidden@127.0.0.1', '--nats NATS_SERVERS'],
    ['--set transport.servers=nats://hidden@127.0.0.1', 'transport.servers=TRANSPORT_SERVERS'],
    ['--set transport.servers=["nats://u:hidden\\u0040127.0.0.1:1"]', 'transport.servers=TRANSPORT_SERVERS'],
    ['--nats ["nats://u:hidden\\x40127.0.0.1"] --set transport.servers=nats://127.0.0.1', '--nats NATS_SERVERS'],
    ['--set transport.user=u --set transport.password=hidden', 'transport.password=TRANSPORT_PASSWORD'],
    [`--set transport.clusterKey=${'hidden'.repeat(6)}`, 'transport.clusterKey=TRANSPORT_CLUSTER_KEY'],
    ['--set transport.tls.cert=public --set transport.tls.key=hidden', 'transport.tls.key=TRANSPORT_TLS_KEY'],
    ['--set transport.tls={"cert":"public","key":"hidden"}', 'transport.tls=TRANSPORT_TLS'],
    ['--dir /hidden --label zone=hidden --set storage.logDir=/hidden-log', '--dir, --label, --set storage.logDir'],
  ] as const
  for (const [words, expected] of cases) {
    const ran = await run(['init', `${folderOf(t)}/s1.yaml`, '--bootstrap', 's1,s2', ...words.split(' ')], ON_TERMINAL)
    assert.ok(ran.stdout.includes(expected), ran.stdout + ran.stderr)
    assert.match(ran.stdout, /^(Replace|Add) /m)
    assert.doesNotMatch(ran.stdout, /hidden/)
  }
})

test('overwrites an existing file only with --force', async (t) => {
  const folder = folderOf(t)
  const file = path.join(folder, 'flotilla.yaml')
  writeFileSync(file, 'mine')
  const refused = await run(['init', file])
  assert.deepEqual([refused.exitCode, refused.stdout, readFileSync(file, 'utf8')], [1, '', 'mine'])
  assert.match(refused.stderr, /^error: INVALID_ARGUMENT: .* exists.*\n {2}try: /)
  const link = path.join(folder, 'link.yaml')
  symlinkSync(file, link)
  assert.equal((await run(['init', link])).exitCode, 1)
  assert.equal((await run(['init', link, '--force', '--id', 's9'])).exitCode, 0)
  assert.equal(configOf(file).store.id, 's9')
  assert.deepEqual((await run(['init', file, '--force'])).stderr, '')
  assert.equal(configOf(link).store.id, 's1')
})

test('a file with secrets is owner-only, even if it replaces a world-readable file', async (t) => {
  const folder = folderOf(t)
  const secrets = [
    ['--nats', 'nats://u:p@127.0.0.1'],
    ['--set', 'transport.user=u', '--set', 'transport.password=p'],
    ['--set', 'transport.token=t'],
    ['--token-hash', HASH],
  ]
  for (const [place, words] of secrets.entries()) {
    const file = path.join(folder, `${place}.yaml`)
    if (place % 2 === 0) {
      writeFileSync(file, '')
      chmodSync(file, 0o644)
    }
    const ran = await run(['init', file, '--force', '--bootstrap', 's1,s2', ...words], ON_TERMINAL)
    assert.equal(ran.exitCode, 0, ran.stderr)
    assert.match(ran.stdout, /readable by its owner only/)
    assert.doesNotMatch(ran.stdout + ran.stderr, /u:p@/)
    assert.equal(statSync(file).mode & 0o777, 0o600, words.join(' '))
  }
})

test('a dry run writes nothing and shows the file', async (t) => {
  const file = path.join(folderOf(t), 'flotilla.yaml')
  const shown = await run(['init', file, '--dry-run', '-o', 'raw'])
  assert.equal(existsSync(file), false)
  const answer = JSON.parse((await run(['init', file, '--dry-run'])).stdout)
  assert.deepEqual([answer.written, answer.content], [false, shown.stdout])
  assert.equal((await run(['init', file, '-o', 'raw'])).stdout, `${file}\n`)
  assert.equal(readFileSync(file, 'utf8'), shown.stdout)
})

test('errors name the invalid flag, and nothing is written', async (t) => {
  const folder = folderOf(t)
  const file = path.join(folder, 'flotilla.yaml')
  const wrong: readonly (readonly [string, RegExp])[] = [
    ['--id a/b', /^ {2}--id: store\.id is "a\/b"/m],
    ['--replicas 3', /^ {2}--replicas: cluster\.bootstrap\.replicas is 3, but /m],
    ['--shards many', /^ {2}--shards: .*whole number/m],
    ['--embedded perhaps', /^ {2}--embedded: .*auto, true, false/m],
    ['--nats http://x', /^ {2}--nats: /m],
    ['--listen 0.0.0.0:8080', /^ {2}--listen: .*gateway\.tokens/m],
    ['--token-hash secret', /^ {2}--token-hash: /m],
    ['--label host', /--label .*name=value.*"host"/],
    ['--set raft.tickMs', /--set .*key=value.*"raft\.tickMs"/],
    ['--set raft.tikMs=5', /--set raft\.tikMs: unknown setting .* did you mean raft\.tickMs\?/],
    ['-c elsewhere.yaml', /INVALID_ARGUMENT: .*elsewhere\.yaml/],
    ['--forse', /unknown option/],
  ]
  for (const [words, complaint] of wrong) {
    const ran = await run(['init', file, ...words.split(' ')])
    assert.deepEqual([ran.exitCode, ran.stdout, existsSync(file)], [2, '', false], words)
    assert.match(ran.stderr, complaint)
    assert.match(ran.stderr, /^ {2}try: flotilla init --help$/m, words)
  }
  const lost = await run(['init', path.join(folder, 'no', 'flotilla.yaml')])
  assert.equal(lost.exitCode, 1)
  assert.match(lost.stderr, /INVALID_ARGUMENT: .*\n {2}try: mkdir -p /)
  mkdirSync(file)
  for (const force of [[], ['--force']]) assert.equal((await run(['init', file, ...force])).exitCode, 1)
})

test('arbitrary names round-trip through the generated file', async (t) => {
  const file = path.join(folderOf(t), 'flotilla.yaml')
  const id = fc.oneof(
    fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9_-]{0,12}$/),
    fc.constantFrom('1', '1e3', 'null', 'true', '0x1f', 'on', '-'.padStart(2, '0')),
  )
  const text = fc.string({ maxLength: 20 })
  await fc.assert(
    fc.property(id, text, text, fc.integer({ min: 0, max: 65_535 }), async (store, label, password, port) => {
      const words = ['--id', store, '--label', `a=${label}`, '--listen', `127.0.0.1:${port}`]
      const secret = ['--set', 'transport.user=u', '--set', `transport.password=${password}`]
      const ran = await run(['init', file, '--force', '--bootstrap', `${store},${store}z`, ...words, ...secret])
      const isAsked = password !== ''
      assert.equal(ran.exitCode, isAsked ? 0 : 2, ran.stderr)
      if (!isAsked) return
      const config = configOf(file)
      assert.deepEqual(
        [config.store.id, config.store.labels, config.transport.password, config.gateway.listen.port],
        [store, { a: label }, password, port],
      )
    }),
    { numRuns: scaled(10) },
  )
})

test('a store with tokens gets a broker token, which the commands for the other members copy', async (t) => {
  const folder = folderOf(t)
  const tokenOf = (id: string) => configOf(`${folder}/${id}.yaml`).transport.token
  const init = (id: string, ...words: string[]) =>
    run(['init', `${folder}/${id}.yaml`, '--id', id, '--token-hash', HASH, ...words])
  const first = await init('s1', '--bootstrap', 's1,s2,s3')
  const token = tokenOf('s1') ?? ''
  assert.match(token, /^[0-9a-f]{64}$/)
  assert.deepEqual([first.stderr, first.stdout.includes(token)], ['', false])
  for (const command of JSON.parse(first.stdout).others) await run(command.replaceAll("'", '').split(' ').slice(1))
  await init('s4', '--join', '--credentials-from', `${folder}/s2.yaml`)
  await init('s1', '--force')
  assert.deepEqual(['s1', 's2', 's3', 's4'].map(tokenOf), [token, token, token, token])

  await init('other')
  assert.notEqual(tokenOf('other'), token)
  assert.match((await init('joining', '--join')).stderr, /^warning: .*transport\.token.*--credentials-from/)
  await init('external', '--embedded', 'false')
  await init('named', '--set', 'transport.user=u', '--set', 'transport.password=p')
  assert.deepEqual(['joining', 'external', 'named'].map(tokenOf), [undefined, undefined, undefined])
  assert.equal((await init('s5', '--credentials-from', `${folder}/external.yaml`)).exitCode, 2)
})

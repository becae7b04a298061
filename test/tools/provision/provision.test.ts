/** `flotilla cluster`: the files that it writes, their secrets, and what it refuses. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { loadConfig } from '../../../src/config/index.ts'
import { plain, writeFolder } from '../../../tools/provision/folder.ts'
import { run } from '../../support/cli/run.ts'
import { FLOTILLA, ROOT } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const HOSTS = '10.0.0.1, DB-2.example,[FD00:0::3]'
const DAY_MS = 86_400_000

async function initialized(t: TestContext): Promise<string> {
  const out = path.join(temporaryDirectory(t), 'production')
  const ran = await run(['cluster', 'init', '--hosts', HOSTS, '--out', out])
  assert.deepEqual([ran.exitCode, ran.stderr], [0, ''])
  return out
}

function contentsOf(folder: string): Record<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  const files = names.filter((name) => statSync(path.join(folder, name)).isFile())
  return Object.fromEntries(files.map((name) => [name, readFileSync(path.join(folder, name), 'utf8')]))
}

const certificateOf = (...parts: string[]) => new X509Certificate(readFileSync(path.join(...parts)))

function configOf(out: string, store: string, env = {}) {
  const loaded = loadConfig({ file: path.join(out, store, 'flotilla.yaml'), env })
  assert(loaded.ok, loaded.ok ? '' : loaded.errors.join('\n'))
  assert.deepEqual(loaded.warnings, [])
  return loaded.config
}

test('each host gets a valid configuration, and a certificate for its own name or address only', async (t) => {
  const out = await initialized(t)
  const authority = certificateOf(out, 'ca.crt')
  for (const [store, names, listen, advertise] of [
    ['s1', 'IP Address:10.0.0.1', '10.0.0.1:8080', '10.0.0.1:8080'],
    ['s2', 'DNS:db-2.example', '0.0.0.0:8080', 'db-2.example:8080'],
    ['s3', 'IP Address:FD00:0:0:0:0:0:0:3', '[fd00::3]:8080', '[fd00::3]:8080'],
  ] as const) {
    const certificate = certificateOf(out, store, 'tls.crt')
    assert.deepEqual([certificate.subjectAltName, certificate.ca], [names, false])
    assert(certificate.checkIssued(authority) && certificate.verify(authority.publicKey))
    const { cluster, gateway, transport } = configOf(out, store)
    assert.deepEqual([gateway.listen.text, gateway.advertise?.text], [listen, advertise])
    assert.deepEqual(cluster.bootstrap.stores, ['s1', 's2', 's3'])
    assert.deepEqual(transport.servers, ['tls://10.0.0.1:4222', 'tls://db-2.example:4222', 'tls://[fd00::3]:4222'])
    assert(configOf(out, store, { FLOTILLA_CLUSTER__JOIN: 'true' }).cluster.join)
  }
})

test("a client's certificate cannot serve, and certificates are valid from a day earlier", async (t) => {
  const out = await initialized(t)
  const [serverAuth, clientAuth] = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']
  assert.deepEqual(certificateOf(out, 's1/tls.crt').keyUsage, [serverAuth, clientAuth])
  assert.deepEqual(certificateOf(out, 'nats-client/tls.crt').keyUsage, [clientAuth])
  for (const name of ['ca.crt', 's1/tls.crt'])
    assert.ok(Date.parse(certificateOf(out, name).validFrom) <= Date.now() - DAY_MS, name)
})

test('only a service with a privileged port may bind one', async (t) => {
  const out = path.join(temporaryDirectory(t), 'out')
  await run(['cluster', 'init', '--hosts', HOSTS, '--out', out, '--gateway-port', '443'])
  const capabilities = (unit: string) => contentsOf(out)[`s1/${unit}.service`]?.match(/^\w*Capabilit.*/gm)
  assert.deepEqual(capabilities('flotilla'), [
    'CapabilityBoundingSet=CAP_NET_BIND_SERVICE',
    'AmbientCapabilities=CAP_NET_BIND_SERVICE',
  ])
  assert.deepEqual(capabilities('flotilla-nats'), ['CapabilityBoundingSet='])
})

test('a loopback address among others is a warning, and init --hosts names the right command', async (t) => {
  const flags = ['--hosts', 'localhost,10.0.0.2,10.0.0.3', '--out', path.join(temporaryDirectory(t), 'out')]
  assert.match((await run(['cluster', 'init', ...flags])).stderr, /^warning: localhost/)
  const { exitCode, stderr } = await run(['init', 'cluster', ...flags])
  assert.deepEqual([exitCode, stderr.includes('flotilla cluster init --hosts')], [2, true])
})

test('the X.509 library is loaded only when certificates are written', (t) => {
  const report = 'data:text/javascript,process.on("exit",()=>console.error("getMetadata" in Reflect))'
  const isLoaded = (...words: string[]): string =>
    spawnSync(process.execPath, ['--import', report, ...FLOTILLA, 'cluster', ...words], { encoding: 'utf8' }).stderr
  const out = path.join(temporaryDirectory(t), 'out')
  assert.deepEqual([isLoaded('--help'), isLoaded('init', '--hosts', HOSTS, '--out', out)], ['false\n', 'true\n'])
})

test("secrets have mode 600, and the CA's key and the admin token are each in one file", async (t) => {
  const out = await initialized(t)
  const files = contentsOf(out)
  const holders = (text: string) => Object.keys(files).filter((name) => files[name]?.includes(text))
  const token = /FLOTILLA_TOKEN=(.+)/.exec(files['admin.env'] ?? '')?.[1] ?? assert.fail()
  assert.deepEqual([holders(token), holders(files['ca.key'] ?? '')], [['admin.env'], ['ca.key']])
  const { natsPassword, routePassword } = JSON.parse(files['cluster.json'] ?? '')
  const secrets = new Set([token, natsPassword, routePassword, 'PRIVATE KEY'].flatMap(holders))
  assert.equal(secrets.size, 13)
  for (const name of secrets) assert.equal(statSync(path.join(out, name)).mode & 0o777, 0o600, name)
  assert.equal(statSync(out).mode & 0o777, 0o700)
})

test('bad arguments are usage errors, and write nothing', async (t) => {
  const parent = temporaryDirectory(t)
  const malformed = ['', 'a b', 'a"b', '$(id)', '-a', 'a..b', 'a_b', '*.example', 'é.example', 'a:80', 'https://a']
  const addresses = ['10.1', '10.0.0.256', '010.0.0.1', '0.0.0.0', '::', 'fe80::1%eth0', '::ffff:10.0.0.1', '224.0.0.1']
  for (const words of [
    ...[...malformed, ...addresses, 'x'.repeat(64), 'A', '[0::1]'].map((host) => ['--hosts', `a,::1,${host}`]),
    ['--hosts', 'a,b'],
    ['--cluster', 'a.b'],
    ['--nats-port', '8080'],
    ['--route-port', '65536'],
    ['--days', '0'],
    ['--out', ''],
  ]) {
    const hosts = words.includes('--hosts') ? [] : ['--hosts', HOSTS]
    const ran = await run(['cluster', 'init', ...hosts, '--out', path.join(parent, 'out'), ...words])
    assert.deepEqual([ran.exitCode, readdirSync(parent)], [2, []], words.join(' '))
  }
})

test('an existing folder is not changed', async (t) => {
  const out = await initialized(t)
  mkdirSync(path.join(out, 's4'))
  const before = contentsOf(out)
  for (const words of [
    ['init', '--hosts', HOSTS, '--out', out],
    ['renew', out, '--out', out],
    ['add-host', out, '10.0.0.4'],
  ])
    assert.equal((await run(['cluster', ...words])).exitCode, 1)
  assert.deepEqual(contentsOf(out), before)
})

test('a host is not added if the inventory cannot be replaced', async (t) => {
  const out = await initialized(t)
  const staged = path.join(out, `cluster.json.${process.pid}`)
  const before = contentsOf(out)
  writeFileSync(staged, '')
  assert.equal((await run(['cluster', 'add-host', out, 'd'])).exitCode, 1)
  assert.deepEqual(contentsOf(out), before)
})

test('a write that fails leaves nothing behind', (t) => {
  const parent = temporaryDirectory(t)
  assert.throws(() => writeFolder(path.join(parent, 'out'), { a: plain(''), 'a/b': plain('') }), { exitCode: 1 })
  assert.deepEqual(readdirSync(parent), [])
})

test('an added host joins under a new id, and takes a used address only as a replacement', async (t) => {
  const out = await initialized(t)
  const add = (...words: string[]) => run(['cluster', 'add-host', out, ...words])
  for (const words of [['db-2.EXAMPLE'], ['db-2.example', '--replace', 's1'], ['d', '--replace', 's9']])
    assert.equal((await add(...words)).exitCode, 2)
  assert.match((await add('db-2.example', '--replace', 's2')).stdout, /systemctl stop flotilla flotilla-nats/)
  assert.match((await add('10.0.0.5')).stdout, /FLOTILLA_ENDPOINT=.*10\.0\.0\.1:.*10\.0\.0\.5:8080/)
  const { cluster, store, transport } = configOf(out, 's5')
  assert.deepEqual([cluster.join, store.id, transport.servers.length], [true, 's5', 4])
  const renewed = await run(['cluster', 'renew', out, '--out', `${out}-renewed`, '-o', 'raw'])
  assert.deepEqual(renewed.stdout.match(/s\d$/gm), ['s1', 's3', 's4', 's5'])
})

test('a renewal extends the CA, even an expired one, and old and new certificates verify each other', async (t) => {
  const out = await initialized(t)
  const inDays = (days: number) => ({ wallMs: () => Date.now() + days * DAY_MS })
  assert.match((await run(['cluster', 'add-host', out, 'd'], inDays(7000))).stderr, /^warning: /)
  assert.equal((await run(['cluster', 'add-host', out, 'e'], inDays(8000))).exitCode, 1)
  const renewed = `${out}-renewed`
  assert.equal((await run(['cluster', 'renew', out, '--out', renewed, '--days', '30'], inDays(8000))).exitCode, 0)
  const daysLeft = (name: string) =>
    Math.round((Date.parse(certificateOf(renewed, name).validTo) - Date.now()) / DAY_MS)
  assert.deepEqual([daysLeft('s1/tls.crt'), daysLeft('ca.crt')], [8030, 15_300])
  for (const [issued, trusted] of [
    [out, renewed],
    [renewed, out],
  ] as const) {
    const [certificate, authority] = [certificateOf(issued, 's1/tls.crt'), certificateOf(trusted, 'ca.crt')]
    assert(certificate.checkIssued(authority) && certificate.verify(authority.publicKey))
  }
})

test('a damaged inventory or a foreign key is refused', async (t) => {
  const [out, other] = [await initialized(t), await initialized(t)]
  cpSync(path.join(out, 'ca.key'), path.join(other, 'ca.key'))
  const refuses = async (folder: string) => {
    const { exitCode } = await run(['cluster', 'add-host', folder, 'd'])
    assert.deepEqual([exitCode, existsSync(path.join(folder, 's4'))], [1, false])
  }
  await refuses(other)
  await refuses(path.join(out, 's1'))
  const file = path.join(out, 'cluster.json')
  const text = readFileSync(file, 'utf8')
  for (const damaged of ['{', 'null', text.replace('"format": 1', '"format": 2'), text.replace('db-2', 'db 2')]) {
    writeFileSync(file, damaged)
    await refuses(out)
  }
})

test('certificates of the longest lifetime cause no warning about the CA, also years later', async (t) => {
  const out = path.join(temporaryDirectory(t), 'out')
  const later = { wallMs: () => Date.now() + 3000 * DAY_MS }
  for (const [words, options] of [
    [['init', '--hosts', HOSTS, '--out', out], {}],
    [['add-host', out, 'd'], later],
    [['renew', out, '--out', `${out}-renewed`], later],
  ] as const) {
    const { exitCode, stderr } = await run(['cluster', ...words, '--days', '3650'], options)
    assert.deepEqual([exitCode, stderr], [0, ''])
  }
})

const namesIn = (...folder: string[]) =>
  certificateOf(...folder, 'tls.crt').subjectAltName?.replace(/[A-Z][\w ]+:/g, '')

test('further names follow the host in each certificate, and later commands remember them', async (t) => {
  const out = path.join(temporaryDirectory(t), 'out')
  await run(['cluster', 'init', '--hosts', HOSTS, '--out', out, '--names', 'LB.example, 10.0.0.100'])
  assert.equal(
    certificateOf(out, 's2/tls.crt').subjectAltName,
    'DNS:db-2.example, DNS:lb.example, IP Address:10.0.0.100',
  )
  assert.equal(namesIn(out, 'nats-client'), undefined)
  assert.doesNotMatch((await run(['cluster', 'add-host', out, 'd'])).stdout, /cluster renew/)
  assert.equal(namesIn(out, 's4'), 'd, lb.example, 10.0.0.100')
  assert.match((await run(['cluster', 'add-host', out, 'e', '--names', 'x,lb.example'])).stdout, /cluster renew/)
  assert.equal(namesIn(out, 's5'), 'e, lb.example, 10.0.0.100, x')
  await run(['cluster', 'renew', out, '--out', `${out}-1`, '--names', 'y', '--remove-names', '10.0.0.100'])
  await run(['cluster', 'renew', out, '--out', `${out}-2`])
  for (const renewed of [`${out}-1`, `${out}-2`]) assert.equal(namesIn(renewed, 's1'), '10.0.0.1, lb.example, x, y')
})

test('repeated lists of hosts and names accumulate', async (t) => {
  const out = path.join(temporaryDirectory(t), 'out')
  await run(['cluster', 'init', '--hosts', 'h1,h2', '--hosts', 'h3', '--out', out, '--names', 'a,b', '--names', 'c'])
  assert.equal(namesIn(out, 's3'), 'h3, a, b, c')
  await run(['cluster', 'add-host', out, 'h4', '--names', 'd', '--names', 'e'])
  assert.equal(namesIn(out, 's4'), 'h4, a, b, c, d, e')
  const changes = ['--names', 'f', '--names', 'g', '--remove-names', 'a', '--remove-names', 'd']
  await run(['cluster', 'renew', out, '--out', `${out}-1`, ...changes])
  assert.equal(namesIn(`${out}-1`, 's1'), 'h1, b, c, e, f, g')
})

test("a further name is never a host, so that no certificate is valid for another host's broker", async (t) => {
  const parent = temporaryDirectory(t)
  const out = path.join(parent, 'out')
  await run(['cluster', 'init', '--hosts', HOSTS, '--out', out, '--names', 'lb.example'])
  const before = contentsOf(parent)
  const renew = ['renew', out, '--out', `${out}-renewed`]
  for (const words of [
    ['init', '--hosts', HOSTS, '--out', `${out}-other`, '--names', 'fd00:0:0::3'],
    ['add-host', out, 'LB.example'],
    ['add-host', out, 'd', '--names', '10.0.0.1'],
    ...['db-2.example', '*.example', '', 'a:443'].map((name) => [...renew, '--names', name]),
    [...renew, '--remove-names', 'unknown'],
  ])
    assert.deepEqual([(await run(['cluster', ...words])).exitCode, contentsOf(parent)], [2, before], words.join(' '))
})

test('the inventory of release 0.7.0 opens, and keeps its format when it receives names', async (t) => {
  const out = await initialized(t)
  const file = path.join(out, 'cluster.json')
  const fixture = path.join(ROOT, 'test/tools/provision/fixtures/cluster-0.7.0.json')
  cpSync(fixture, file)
  assert.equal((await run(['cluster', 'renew', out, '--out', `${out}-1`])).exitCode, 0)
  assert.deepEqual([namesIn(`${out}-1`, 's2'), readFileSync(file)], ['db-2.example', readFileSync(fixture)])
  await run(['cluster', 'renew', out, '--out', `${out}-2`, '--names', 'lb'])
  const parse = (name: string) => JSON.parse(readFileSync(name, 'utf8'))
  assert.deepEqual(parse(file), { ...parse(fixture), names: ['lb'] })
})

test('the scripts accept certificates only while they are valid, and tolerate a skew of hours', async (t) => {
  const out = await initialized(t)
  const problemOf = async (name: string, days: number, replaced?: string) => {
    const renewed = path.join(out, name)
    const clock = { wallMs: () => Date.now() + days * DAY_MS }
    await run(['cluster', 'renew', out, '--out', renewed, '--days', '30', '--names', name], clock)
    const cwd = path.join(renewed, 's1')
    if (replaced !== undefined) cpSync(path.join(out, 's1', replaced), path.join(cwd, replaced))
    const check = spawnSync(process.execPath, ['check-certificates.mjs', path.join(out, 's1')], {
      cwd,
      encoding: 'utf8',
    })
    assert.equal(check.status, 0)
    return check.stdout
  }
  assert.equal(await problemOf('ahead', 0.9), '\n')
  assert.match(await problemOf('future', 3, 'ca.crt'), /^tls\.crt is not valid before/)
  assert.match(await problemOf('past', -31), /^tls\.crt expired/)
  cpSync(path.join(out, 'future/ca.crt'), path.join(out, 's1/ca.crt'))
  assert.match(await problemOf('authority', 0, 'ca.crt'), /^ca\.crt is not valid before/)
})

/**
 * Runs the files of `flotilla cluster` on real NATS servers and stores. Each host is a loopback address and a folder that
 * stands in for `/`. The scripts run too, with substitutes for `id` and `systemctl`.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { networkInterfaces, userInfo } from 'node:os'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import tls from 'node:tls'
import { connect, Events } from 'nats'
import { openStore } from '../../src/index.ts'
import { ServerProcess } from '../../src/subprocess/index.ts'
import { findNatsServer, NATS_SERVER_ABSENT } from '../../tools/dev/cluster/nats-server.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { STRANGER } from '../support/certificates.ts'
import { run } from '../support/cli/run.ts'
import { codeBlocks } from '../support/markdown.ts'
import { FLOTILLA, inlineProgram, ROOT } from '../support/places.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const NATS_SERVER = findNatsServer() ?? ''
const skip = process.platform === 'linux' ? NATS_SERVER === '' && NATS_SERVER_ABSENT : 'requires Linux'
const HAS_IPV6 = networkInterfaces().lo?.some(({ address }) => address === '::1')
const WAIT_MS = 90_000
const UNITS = ['flotilla-nats.service', 'flotilla.service']

/** Prints each command that changes something. The file UNIT.state holds a unit's state, which is `active` by default. */
const SYSTEMCTL = `#!/bin/sh
file="$(dirname "$0")/$2.state"
state=$(cat "$file" 2>/dev/null || echo active)
case $1 in
  is-active) echo "$state"; [ "$state" = active ] || exit 3; exit ;;
  reset-failed) [ "$state" != failed ] || echo inactive > "$file" ;;
  reload-or-restart) [ "$state" != failed ] || { echo 'start request repeated too quickly' >&2; exit 1; }; echo active > "$file" ;;
esac
echo "$@"
`

const read = (...parts: string[]): string => readFileSync(path.join(...parts), 'utf8')

function flotilla(...words: string[]): void {
  const { status, stderr } = spawnSync(process.execPath, [...FLOTILLA, ...words], { encoding: 'utf8' })
  assert.equal(status, 0, stderr)
}

/** Runs a script of a host's folder, after moving the folder's absolute paths below `root`. */
function runScript(folder: string, script: string, root: string, systemdPath = path.dirname(NATS_SERVER)) {
  const { uid, gid } = userInfo()
  for (const name of readdirSync(folder)) {
    const text = read(folder, name)
      .replaceAll(/(?<=[ "=-])\/(?:etc|var\/lib)\//g, (prefix) => root + prefix)
      .replaceAll('/usr/bin/flotilla', process.execPath)
      .replaceAll('-o flotilla -g flotilla', `-o ${uid} -g ${gid}`)
      .replace(/^systemd_path=.*/m, `systemd_path=${systemdPath}`)
      .replaceAll('0.0.0.0', '127.0.0.1')
    writeFileSync(path.join(folder, name), text)
  }
  for (const name of ['bin', 'etc/systemd/system']) mkdirSync(path.join(root, name), { recursive: true })
  writeFileSync(path.join(root, 'bin/id'), '#!/bin/sh\necho 0\n', { mode: 0o755 })
  writeFileSync(path.join(root, 'bin/systemctl'), SYSTEMCTL, { mode: 0o755 })
  const env = { PATH: [path.join(root, 'bin'), path.dirname(NATS_SERVER), process.env.PATH].join(':') }
  return spawnSync('sh', [path.join(folder, script)], { encoding: 'utf8', env })
}

/** With `fillFirst`, the cluster grows from the directory that it writes. */
async function startCluster(t: TestContext, hosts: readonly string[], fillFirst?: (dir: string) => Promise<void>) {
  const running = new Map<string, ServerProcess[]>()
  const stop = async (store: string) => {
    await Promise.all((running.get(store) ?? []).map((child) => child.kill()))
  }
  t.after(() => Promise.all([...running.keys()].map(stop)))
  const top = temporaryDirectory(t)
  const out = path.join(top, "the admin's folder")
  const ports = { gateway: await freePort(), nats: await freePort(), route: await freePort() }
  const portFlags = Object.entries(ports).map(([name, port]) => `--${name}-port=${port}`)
  flotilla('cluster', 'init', '--hosts', hosts.join(), '--out', out, ...portFlags, ...(fillFirst ? ['--join'] : []))
  await fillFirst?.(path.join(top, 's1/var/lib/flotilla'))
  const start = (store: string) => {
    const etc = path.join(top, store, 'etc/flotilla')
    running.set(store, [
      new ServerProcess('nats-server', [NATS_SERVER, '-c', `${etc}/nats.conf`]),
      new ServerProcess(store, [process.execPath, ...FLOTILLA, 'start', '-c', `${etc}/flotilla.yaml`]),
    ])
  }
  const install = (store: string) => {
    const { status, stdout, stderr } = runScript(path.join(out, store), 'install.sh', path.join(top, store))
    assert.deepEqual([status, stderr], [0, ''])
    assert.equal(stdout, 'daemon-reload\nenable --now flotilla-nats.service flotilla.service\n')
    start(store)
  }
  const admin = (...words: string[]) =>
    spawnSync('sh', ['-c', '. "$0" && exec "$@"', `${out}/admin.env`, process.execPath, ...FLOTILLA, ...words], {
      encoding: 'utf8',
    })
  const until = (words: readonly string[], accepts: (stdout: string) => boolean = () => true) =>
    poll(words.join(' '), WAIT_MS, () => {
      const { status, stdout, stderr } = admin(...words)
      assert(status === 0 && accepts(stdout), stdout + stderr)
      return true
    }).catch((error: unknown) => {
      for (const child of [...running.values()].flat()) t.diagnostic(child.output(15))
      throw error
    })
  const untilHealthy = (stores: number) =>
    until(['status', '-o', 'table'], (text) => /\bhealthy\b/i.test(text) && text.includes(`s${stores}`))
  for (let store = hosts.length; store > 0; store--) install(`s${store}`)
  await untilHealthy(hosts.length)
  return { top, out, ports, running, start, stop, install, admin, until, untilHealthy }
}

/** Resolves to the serial number of the server's certificate once the server has responded, or else to undefined. */
function served(options: tls.ConnectionOptions, request = ''): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = tls.connect(options, () => socket.write(request))
    socket.on('error', () => {}).on('close', () => resolve(undefined))
    socket.on('data', () => {
      resolve(socket.getPeerCertificate().serialNumber)
      socket.destroy()
    })
  })
}

test('a generated cluster serves only verified clients, grows, and renews its certificates', { skip }, async (t) => {
  const host = '127.0.0.2'
  const cluster = await startCluster(t, [host, '127.0.0.3', HAS_IPV6 ? '::1' : '127.0.0.4'])
  const { top, out, ports, admin, until } = cluster
  const ca = read(out, 'ca.crt')
  const pairOf = (folder: string) => ({ cert: read(folder, 'tls.crt'), key: read(folder, 'tls.key') })
  const client = pairOf(path.join(out, 'nats-client'))
  await until(['put', 'greeting', 'hello'])

  await t.test('the gateway requires TLS and the token, and the CLI verifies it', () => {
    writeFileSync(path.join(top, 'foreign.crt'), STRANGER.cert)
    const get = (...words: string[]) => admin('get', 'greeting', '--timeout', '2s', ...words)
    assert.match(get('-e', `http://${host}:${ports.gateway}`).stderr, /flotilla status -e https:/)
    assert.match(get('--ca', path.join(top, 'foreign.crt')).stderr, /certificate.*options for TLS/s)
    assert.match(get('--token', 'x'.repeat(32)).stderr, /UNAUTHENTICATED/)
  })

  await t.test("the undo runbook's script connects with admin.env", async () => {
    const [script = ''] = codeBlocks(read(ROOT, 'docs/operations/undo.md'), 'js')
    const program = inlineProgram(script.replace(/'flotilla(\/recipes)?'/g, "'./src$1/index.ts'"))
    const [key, before, after] = ['t/acme/orders/id/1', { value: '{"price":1}' }, { value: '{"price":99}' }]
    await until(['put', key, after.value])
    const input = JSON.stringify({ change: 'changed', key, before, after })
    const words = ['-c', '. "$0" && exec "$@"', `${out}/admin.env`, process.execPath, ...program]
    const { status, stderr } = spawnSync('sh', words, { cwd: ROOT, input, encoding: 'utf8' })
    assert.equal(status, 0, stderr)
    assert.equal(admin('get', key).stdout, before.value)
  })

  await t.test('the broker and its routes require a certificate from the CA, and the broker a password', async () => {
    const pass = JSON.parse(read(out, 'cluster.json')).natsPassword
    const login = {
      servers: `${host}:${ports.nats}`,
      user: 'flotilla',
      pass,
      ignoreClusterUpdates: true,
      reconnect: false,
    }
    // This client verifies an IP address as `localhost`, unless it is told the host.
    const open = async (options: object, password = pass) => {
      const secured = { ca, host, ...options }
      await (await connect({ ...login, pass: password, tls: secured })).close()
    }
    await open(client)
    await assert.rejects(open(client, 'wrong'), { code: 'AUTHORIZATION_VIOLATION' })
    for (const pair of [{}, STRANGER]) await assert.rejects(open(pair))
    await assert.rejects(connect({ ...login, tls: null }))
    const route = { host, port: ports.route, ca }
    assert.notEqual(await served({ ...route, ...pairOf(path.join(out, 's2')) }), undefined)
    for (const pair of [{}, STRANGER]) assert.equal(await served({ ...route, ...pair }), undefined)
  })

  await t.test("the stores' user is confined to the cluster's subjects", { timeout: 60_000 }, async () => {
    const pass = JSON.parse(read(out, 'cluster.json')).natsPassword
    const secured = { ca, host, ...client }
    const connection = await connect({ servers: `${host}:${ports.nats}`, user: 'flotilla', pass, tls: secured })
    const statuses = connection.status()
    for (const subject of ['flotilla.production.x', 'flotilla.other.x']) connection.publish(subject)
    connection.subscribe('>')
    const denied: unknown[] = []
    for await (const { type, permissionContext } of statuses) {
      if (type === Events.Error) denied.push(permissionContext?.subject)
      if (denied.includes('>')) break
    }
    await connection.close()
    assert.deepEqual(denied, ['flotilla.other.x', '>'])
  })

  await t.test('a route requires its password', async () => {
    const socket = tls.connect({ host, port: ports.route, ca, ...pairOf(path.join(out, 's2')) })
    socket.write('CONNECT {"name":"x","cluster":"production","user":"route","pass":"wrong"}\r\nPING\r\n')
    let received = ''
    for await (const chunk of socket) {
      received += chunk
      if (/^(-ERR|PONG)/m.test(received)) break
    }
    assert.match(received, /-ERR 'Authorization Violation'/)
  })

  await t.test('an added host joins without a change to the others', async () => {
    flotilla('cluster', 'add-host', out, '127.0.0.5')
    cluster.install('s4')
    await cluster.untilHealthy(4)
    await until(['get', 'greeting', '-e', `https://127.0.0.5:${ports.gateway}`], (text) => text.startsWith('hello'))
  })

  await t.test('renewed certificates are served after a reload, and work beside the old ones', async () => {
    const renewed = path.join(top, 'renewed')
    flotilla('cluster', 'renew', out, '--out', renewed, '--names', 'lb.example')
    const reloads = UNITS.map((unit) => `reset-failed ${unit}\nreload-or-restart ${unit}\n`).join('')
    for (const store of ['s1', 's2', 's3']) {
      const { stdout, stderr } = runScript(path.join(renewed, store), 'renew.sh', path.join(top, store))
      assert.deepEqual([stdout, stderr], [reloads, ''])
      for (const child of cluster.running.get(store) ?? []) child.signal('SIGHUP')
    }
    const { serialNumber } = new X509Certificate(read(renewed, 's1/tls.crt'))
    const request = 'GET /livez HTTP/1.0\r\n\r\n'
    await poll('the gateway and the route serve the new certificate', WAIT_MS, async () => {
      const route = await served({ host, port: ports.route, ca, ...pairOf(path.join(out, 's4')) })
      return (
        route === serialNumber &&
        (await served({ host, port: ports.gateway, ca, servername: 'lb.example' }, request)) === serialNumber
      )
    })
    await cluster.stop('s1')
    await until(['put', 'greeting', 'again'])
    cluster.start('s1')
    await cluster.untilHealthy(4)
    await until(['get', 'greeting', '-e', `https://${host}:${ports.gateway}`], (text) => text.startsWith('again'))
  })
})

test('a host can be a DNS name', { skip }, async (t) => {
  const { until, ports } = await startCluster(t, ['localhost', '127.0.0.2', '127.0.0.3'])
  await until(['put', 'greeting', 'hello', '-e', `https://localhost:${ports.gateway}`])
})

test('with --join, the directory of an openStore is replicated', { skip }, async (t) => {
  const { until, stop } = await startCluster(t, ['127.0.0.2', '127.0.0.3', '127.0.0.4'], async (dir) => {
    await using db = await openStore(dir)
    await db.put('mine', 'kept')
  })
  await until(['status', '-o', 'table'], (text) => text.includes('tolerates the loss of any one store'))
  await stop('s1')
  await until(['get', 'mine'], (text) => text.startsWith('kept'))
})

test('the scripts keep keys private, and refuse the folder of another host or cluster', { skip }, (t) => {
  const top = temporaryDirectory(t)
  const [out, root] = [path.join(top, 'out'), path.join(top, 'root')]
  flotilla('cluster', 'init', '--hosts', '127.0.0.2,127.0.0.3,127.0.0.4', '--out', out)
  flotilla('cluster', 'renew', out, '--out', path.join(out, 'renewed'))
  const statusOf = (folder: string, script: string) => runScript(path.join(out, folder), script, root).status
  assert.match(runScript(path.join(out, 's1'), 'install.sh', root, top).stderr, /nats-server is not in/)
  assert.equal(existsSync(path.join(root, 'etc/flotilla')), false)
  assert.deepEqual([statusOf('s1', 'install.sh'), statusOf('s1', 'install.sh')], [0, 0])
  flotilla('cluster', 'init', '--hosts', '127.0.0.2,127.0.0.3,127.0.0.4', '--out', path.join(out, 'other'))
  flotilla('cluster', 'renew', path.join(out, 'other'), '--out', path.join(out, 'foreign'))
  assert.equal(statusOf('foreign/s1', 'renew.sh'), 1)
  flotilla('cluster', 'renew', out, '--out', path.join(out, 'damaged'))
  for (const key of ['', read(out, 's2/tls.key')]) {
    writeFileSync(path.join(out, 'damaged/s1/tls.key'), key)
    assert.equal(statusOf('damaged/s1', 'renew.sh'), 1)
  }
  writeFileSync(path.join(out, 'damaged/s1/tls.crt'), read(out, 's2/tls.crt'))
  assert.match(runScript(path.join(out, 'damaged/s1'), 'renew.sh', root).stderr, /for another host/)
  assert.deepEqual([statusOf('s2', 'install.sh'), statusOf('renewed/s2', 'renew.sh')], [1, 1])
  assert.equal(read(root, 'etc/flotilla/tls.key'), read(out, 's1/tls.key'))
  assert.deepEqual([statusOf('renewed/s1', 'renew.sh'), statusOf('renewed/s1', 'renew.sh')], [0, 0])
  assert.equal(read(root, 'etc/flotilla/tls.key.old'), read(out, 's1/tls.key'))
  for (const name of ['environment', 'tls.key', 'tls.key.old', 'flotilla.yaml', 'nats.conf'])
    assert.equal(statSync(path.join(root, 'etc/flotilla', name)).mode & 0o777, 0o600, name)
})

test('the scripts refuse certificates that are not valid now, and a renewal starts a failed service', {
  skip,
}, async (t) => {
  const top = temporaryDirectory(t)
  const root = path.join(top, 'root')
  const write = async (name: string, days: number, ...words: string[]) => {
    const clock = { wallMs: () => Date.now() + days * 86_400_000 }
    assert.equal((await run(['cluster', ...words, '--out', path.join(top, name), '--days', '30'], clock)).exitCode, 0)
    return runScript(path.join(top, name, 's1'), words[0] === 'init' ? 'install.sh' : 'renew.sh', root)
  }
  const init = ['init', '--hosts', '127.0.0.2,127.0.0.3,127.0.0.4']
  const renew = ['renew', path.join(top, 'out')]
  for (const days of [-31, 3]) assert.equal((await write(`init${days}`, days, ...init)).status, 1)
  assert.equal(existsSync(path.join(root, 'etc/flotilla')), false)
  assert.equal((await write('out', 0, ...init)).status, 0)
  for (const days of [-31, 3]) {
    const { status, stdout } = await write(`renew${days}`, days, ...renew)
    assert.deepEqual([status, stdout, read(root, 'etc/flotilla/tls.key')], [1, '', read(top, 'out/s1/tls.key')])
  }
  const file = path.join(root, 'bin/flotilla.service.state')
  for (const [before, after] of Object.entries({ failed: 'active', activating: 'active', inactive: 'inactive' })) {
    writeFileSync(file, before)
    assert.deepEqual([(await write(before, 0, ...renew)).status, read(file).trim()], [0, after])
  }
})

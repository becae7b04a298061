/** Token authentication and CORS on a real store, with the CLI and the client, including reload on SIGHUP. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { connect, FlotillaError } from '../../src/index.ts'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { run } from '../support/cli/run.ts'
import { FLOTILLA } from '../support/places.ts'

const START_MS_MAX = 60_000
const PAGE = 'https://shop.example'

interface MadeToken {
  readonly token: string
  readonly hash: string
}

async function newToken(): Promise<MadeToken> {
  const { exitCode, stdout } = await run(['token', 'new'])
  assert.equal(exitCode, 0)
  return JSON.parse(stdout) as MadeToken
}

async function statusOf(url: string, token?: string): Promise<number> {
  const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` }
  return (await fetch(url, { headers })).status
}

test('a store requires tokens and reloads them on SIGHUP', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-access-'))
  const file = path.join(directory, 'flotilla.yaml')
  const [old, fresh, shop] = [await newToken(), await newToken(), await newToken()]
  const listen = `127.0.0.1:${await freePort()}`
  const brokerUrl = `nats://127.0.0.1:${await freePort()}`
  const configure = (admin: MadeToken, change: Record<string, unknown> = {}): void => {
    const tokens = [
      { name: 'ops', hash: admin.hash, role: 'admin' },
      { name: 'shop', hash: shop.hash, role: 'write', prefixes: ['shop/'] },
    ]
    const config = {
      cluster: { bootstrap: { stores: ['s1'], shards: 2 } },
      store: { id: 's1', dir: path.join(directory, 's1') },
      transport: { servers: [brokerUrl], embedded: true, token: 'broker-secret' },
      gateway: { listen, tokens, cors: { origins: [PAGE] }, ...change },
      observability: { log: { level: 'info', format: 'json' } },
    }
    writeFileSync(file, JSON.stringify(config))
  }
  configure(old)
  const store = new ManagedProcess('s1', [process.execPath, ...FLOTILLA, 'start', '-c', file])
  try {
    const url = `http://${listen}`
    await poll('the store is ready', START_MS_MAX, async () => (await statusOf(`${url}/readyz`).catch(() => 0)) === 200)
    const endpoint = { FLOTILLA_ENDPOINT: url }

    const refused = await run(['put', 'shop/a', 'v'], { env: endpoint })
    assert.equal(refused.exitCode, 1)
    assert.match(refused.stderr, /^error: UNAUTHENTICATED: /)
    assert.equal((await run(['put', 'shop/a', 'v', '--token', shop.token], { env: endpoint })).exitCode, 0)
    const withToken = { ...endpoint, FLOTILLA_TOKEN: shop.token }
    assert.equal((await run(['get', 'shop/a'], { env: withToken })).stdout, 'v')
    assert.match((await run(['get', 'other'], { env: withToken })).stderr, /^error: PERMISSION_DENIED: /)
    assert.match((await run(['store', 'ls'], { env: withToken })).stderr, /^error: PERMISSION_DENIED: /)
    assert.equal((await run(['store', 'ls', '--token', old.token], { env: endpoint })).exitCode, 0)

    await assertOrigins(url, shop.token)
    const client = await connect(url, { token: shop.token })
    await client.put('shop/b', 'w')
    assert.deepEqual(Buffer.from((await client.get('shop/b')) ?? []).toString(), 'w')
    const found: string[] = []
    for await (const entry of client.scan({ prefix: 'shop/' })) found.push(Buffer.from(entry.key).toString())
    assert.deepEqual(found, ['shop/a', 'shop/b'])
    await assert.rejects(
      client.get('other'),
      (error) => error instanceof FlotillaError && error.code === 'PERMISSION_DENIED',
    )
    await client.close()
    const stranger = await connect(url)
    await assert.rejects(
      stranger.put('shop/a', 'x'),
      (error) => error instanceof FlotillaError && error.code === 'UNAUTHENTICATED' && error.outcome === 'none',
    )
    await stranger.close()

    configure(fresh)
    store.signal('SIGHUP')
    await poll(
      'the new token is taken',
      START_MS_MAX,
      async () => (await statusOf(`${url}/admin/status`, fresh.token)) === 200,
    )
    assert.equal(await statusOf(`${url}/admin/status`, old.token), 401)
    assert.equal(await statusOf(`${url}/kv/shop/a`, shop.token), 200)

    // A reload is ignored if it is invalid or would disable authentication on the current address.
    for (const change of [{ tokens: ['hush-hush'] }, { listen: '127.0.0.1:1', tokens: [] }]) {
      configure(fresh, change)
      const before = store.lines.length
      store.signal('SIGHUP')
      await poll('the store complains', START_MS_MAX, () =>
        store.lines.slice(before).some((line) => line.includes('the configuration was not reloaded')),
      )
      assert.equal(await statusOf(`${url}/admin/status`, fresh.token), 200)
      assert.equal(await statusOf(`${url}/admin/status`), 401)
    }
    for (const secret of [old, fresh, shop])
      assert.ok(!store.lines.join('\n').includes(secret.token), 'a token was logged')
    assert.ok(!store.lines.join('\n').includes('hush-hush'))
    store.signal('SIGTERM')
    assert.equal((await store.ended(START_MS_MAX)).code, 0)
  } finally {
    await store.kill()
    rmSync(directory, { recursive: true, force: true })
  }
})

/** CORS: an allowed origin can read responses, including errors. Other origins can read nothing. */
async function assertOrigins(url: string, token: string): Promise<void> {
  const asked = (origin: string, init: RequestInit = {}): Promise<Response> =>
    fetch(`${url}/kv/shop/a`, { ...init, headers: { origin, 'sec-fetch-site': 'cross-site', ...init.headers } })
  const preflight = await asked(PAGE, {
    method: 'OPTIONS',
    headers: { 'access-control-request-method': 'PUT', 'access-control-request-headers': 'authorization' },
  })
  const allowed = (answer: Response): string | null => answer.headers.get('access-control-allow-origin')
  assert.deepEqual([preflight.status, allowed(preflight)], [204, PAGE])
  assert.match(preflight.headers.get('access-control-allow-headers') ?? '', /authorization/i)
  assert.match(preflight.headers.get('access-control-allow-methods') ?? '', /PUT/)
  assert.equal(preflight.headers.get('access-control-allow-credentials'), null)
  const answered = await asked(PAGE, { headers: { authorization: `Bearer ${token}` } })
  assert.deepEqual([answered.status, allowed(answered), await answered.text()], [200, PAGE, 'v'])
  const refused = await asked(PAGE, { headers: { authorization: 'Bearer wrong' } })
  assert.deepEqual([refused.status, allowed(refused)], [401, PAGE])
  const foreign = await asked('https://evil.example', {
    method: 'OPTIONS',
    headers: { 'access-control-request-method': 'PUT' },
  })
  assert.notEqual(foreign.status, 204)
  assert.equal(allowed(foreign), null)
  const written = await asked('https://evil.example', {
    method: 'POST',
    body: '{"value":"x"}',
    headers: { authorization: `Bearer ${token}` },
  })
  assert.deepEqual([written.status, allowed(written)], [403, null])
}

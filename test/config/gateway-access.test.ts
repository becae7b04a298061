/** Access settings: no accidental exposure, and no plaintext tokens. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { type LoadResult, loadConfig } from '../../src/config/index.ts'

const HASH = `sha256:${'ab'.repeat(32)}`
const OTHER = `sha256:${'cd'.repeat(32)}`

function load(text: string): LoadResult {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-access-'))
  try {
    const file = path.join(directory, 'flotilla.yaml')
    writeFileSync(file, text)
    return loadConfig({ file, env: {} })
  } finally {
    rmSync(directory, { recursive: true })
  }
}

function errorsOf(text: string): string {
  const loaded = load(text)
  assert.equal(loaded.ok, false, text)
  return loaded.ok ? '' : loaded.errors.join('\n')
}

test('a non-loopback gateway requires tokens or allowAnonymous', () => {
  for (const listen of ['0.0.0.0:8080', '"[::]:8080"', '10.0.0.1:8080', 'db.example:8080', '127.0.0.1.example:8080']) {
    assert.match(
      errorsOf(`gateway: { listen: ${listen} }`),
      /gateway\.listen on line 1 is .*gateway\.tokens.*flotilla token new.*gateway\.allowAnonymous/,
    )
    assert.equal(load(`gateway: { listen: ${listen}, allowAnonymous: true }`).ok, true)
    assert.equal(load(`gateway: { listen: ${listen}, tokens: [{ name: ops, hash: "${HASH}", role: admin }] }`).ok, true)
  }
  for (const listen of ['127.0.0.1:8080', '127.8.9.1:1', '"[::1]:8080"', 'localhost:8080']) {
    assert.equal(load(`gateway: { listen: ${listen} }`).ok, true, listen)
  }
})

test('CORS origins must be exact, or * with tokens', () => {
  const named = load('gateway: { cors: { origins: ["https://shop.example", "http://localhost:3000"] } }')
  assert.ok(named.ok)
  assert.deepEqual(named.config.gateway.cors.origins, ['https://shop.example', 'http://localhost:3000'])
  for (const origin of [
    'https://shop.example/',
    'shop.example',
    'null',
    'HTTPS://shop.example',
    'ftp://a',
    'http://a:80',
  ]) {
    assert.match(
      errorsOf(`gateway: { cors: { origins: [${JSON.stringify(origin)}] } }`),
      /gateway\.cors\.origins.*list of origins/,
    )
  }
  assert.match(errorsOf('gateway: { cors: { origins: ["*"] } }'), /gateway\.cors\.origins .*gateway\.tokens is empty/)
  for (const open of [`tokens: [{ name: ops, hash: "${HASH}", role: admin }]`, 'allowAnonymous: true'])
    assert.equal(load(`gateway: { cors: { origins: ["*"] }, ${open} }`).ok, true)
})

test('accepts hashed tokens with roles and prefixes, and rejects plaintext tokens', () => {
  const good = load(`
gateway:
  tokens:
    - { name: ops, hash: "${HASH}", role: admin }
    - { name: shop, hash: "${OTHER}", role: write, prefixes: [shop/, cart/] }`)
  assert.ok(good.ok)
  assert.deepEqual(good.config.gateway.tokens[1], {
    name: 'shop',
    hash: OTHER,
    role: 'write',
    prefixes: ['shop/', 'cart/'],
  })
  for (const tokens of [
    'hush-hush',
    '[hush-hush]',
    '[{ name: a, hash: hush-hush, role: read }]',
    `[{ name: a, hash: "${HASH.toUpperCase()}", role: read }]`,
  ]) {
    const errors = errorsOf(`gateway: { tokens: ${tokens} }`)
    assert.match(errors, /gateway\.tokens.*flotilla token new/)
    assert.doesNotMatch(errors, /hush-hush/)
  }
})

test("an error in a token's field gives the rule of that field", () => {
  const valid = { name: 'a', hash: HASH, role: 'read' }
  const cases: [field: string, values: unknown[], rule: RegExp][] = [
    ['name', [undefined, 'a\nb', '-a', 7], /1 to 64 letters/],
    ['hash', [undefined, 'hush-hush', HASH.toUpperCase()], /64 lower-case hexadecimal digits/],
    ['role', [undefined, 'hush-hush'], /one of read, write, admin/],
    [
      'prefixes',
      ['hush-hush', [], [''], [7], ['x'.repeat(4097)], Array(101).fill('x')],
      /1 to 100 strings of 1 to 4096 bytes/,
    ],
    ['rate', [0, 1.5, null, 'hush-hush'], /whole number of operations per second/],
  ]
  for (const [field, values, rule] of cases) {
    for (const value of values) {
      const errors = errorsOf(JSON.stringify({ gateway: { tokens: [{ ...valid, [field]: value }] } }))
      assert.match(errors, new RegExp(`^.*gateway\\.tokens\\.0\\.${field} .*${rule.source}.*$`))
      assert.doesNotMatch(errors, /hush-hush|maps/)
    }
  }
})

test('rejects conflicting tokens', () => {
  const entries: [string, RegExp][] = [
    [`{ name: a, hash: "${HASH}", role: read }, { name: a, hash: "${OTHER}", role: read }`, /.* a twice/],
    [`{ name: a, hash: "${HASH}", role: read }, { name: b, hash: "${HASH}", role: write }`, /the hash of b twice/],
    [`{ name: a, hash: "${HASH}", role: admin, prefixes: [x] }`, / a .*prefixes.*admin/],
  ]
  for (const [list, expected] of entries) assert.match(errorsOf(`gateway: { tokens: [${list}] }`), expected)
})

test('warns about an exposed or missing embedded broker', () => {
  const warnings = (transport: string, founders = '[s1, s2, s3]'): string => {
    const loaded = load(`
cluster: { bootstrap: { stores: ${founders} } }
transport: { ${transport} }`)
    assert.ok(loaded.ok, transport)
    return loaded.warnings.join('\n')
  }
  const far = 'servers: ["nats://10.0.0.1:4222"]'
  assert.match(
    warnings(`${far}, embedded: auto`),
    /embedded.* is auto.* no store hosts a broker there; run a nats-server/,
  )
  assert.match(warnings(`${far}, embedded: true`), /without transport\.user or transport\.token/)
  assert.match(warnings(`${far}, embedded: true`), /is the broker of 3 stores/)
  const secured = warnings(`${far}, embedded: true, user: a, password: b`)
  assert.doesNotMatch(secured, /transport\.user or transport\.token/)
  assert.match(secured, /the broker of 3 stores/)
  assert.equal(warnings(`${far}, embedded: true, token: a`, '[s1]'), '')
  assert.equal(warnings('servers: ["nats://a:hush@10.0.0.1:4222"], embedded: true', '[s1]'), '')
  assert.match(warnings(`${far}, embedded: true, user: a`, '[s1]'), /without transport\.user or transport\.token/)
  for (const fine of [`${far}, embedded: false`, 'servers: ["nats://127.0.0.1:4222"]', 'embedded: true'])
    assert.equal(warnings(fine), '', fine)
})

test('warns about advertising a wildcard address', () => {
  for (const listen of ['0.0.0.0:8080', '"[::]:8080"']) {
    const loaded = load(`gateway: { listen: ${listen}, allowAnonymous: true }`)
    assert.ok(loaded.ok)
    assert.match(loaded.warnings.join(), /gateway\.listen.*advertised/)
    const named = load(`gateway: { listen: ${listen}, advertise: db.example:443, allowAnonymous: true }`)
    assert.ok(named.ok)
    assert.doesNotMatch(named.warnings.join(), /advertised/)
  }
})

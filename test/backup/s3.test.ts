/** Listings, leases, credentials and addressing on servers that differ from AWS. */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test } from 'node:test'
import { renewLease, requireFreeLease } from '../../tools/backup/lease.ts'
import { isTemporary } from '../../tools/backup/schedule.ts'
import { EXIT } from '../../tools/cli/index.ts'
import { thisProcess } from '../../tools/cli/other-process.ts'
import { startMockS3 } from './mock-s3.ts'

// The SDK reads the variables of the process. Its only source of credentials must be the file of this test.
const folder = mkdtempSync(path.join(tmpdir(), 'flotilla-aws-'))
const credentials = path.join(folder, 'credentials')
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
Object.assign(process.env, {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_SHARED_CREDENTIALS_FILE: credentials,
  AWS_CONFIG_FILE: path.join(folder, 'config'),
})
after(() => rmSync(folder, { recursive: true }))

test('a truncated listing continues by token or marker, or fails', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  for (const paging of ['ignored-marker', 'ignored-token', 'token', 'next-marker', 'last-key'] as const) {
    s3.paging = paging
    for (const name of ['a/1', 'b', 'c', 'd/1', 'd/2', 'e'])
      s3.objects.set(`prod/${name}`, { body: Buffer.of(), modifiedMs: 0 })
    if (paging.startsWith('ignored')) {
      await assert.rejects(storage.list(), { exitCode: EXIT.failed })
      await assert.rejects(storage.removeAll(), { exitCode: EXIT.failed })
    } else {
      assert.deepEqual(await storage.list(), ['a', 'b', 'c', 'd', 'e'])
      await storage.removeAll()
      assert.equal(s3.objects.size, 0)
    }
  }
})

test("a lease is renewed by a write, and expires by the server's clock", async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  const acquire = (skewMs: number) => requireFreeLease(storage, 'lease', s3.nowMs + skewMs)
  await storage.write('lease', JSON.stringify({ pid: 1, host: 'another host' }))
  for (const skewMs of [60_000, -60_000, 0]) {
    await storage.touch('lease')
    s3.nowMs += 25_000
    await assert.rejects(acquire(skewMs), { code: 'OPERATOR_CONFLICT' })
  }
  s3.nowMs += 6_000
  await acquire(-31_000)
  s3.nowMs -= 3_600_000
  await acquire(0)
  await assert.rejects(storage.touch('released'), { code: 'OPERATOR_CONFLICT' })
  assert.deepEqual(await storage.list(), ['lease'])
})

test('an expired token is a temporary failure, until the credentials file has a new one', async (t) => {
  const s3 = await startMockS3(t)
  const issue = (token: string) =>
    writeFileSync(
      credentials,
      `[default]\naws_access_key_id=id\naws_secret_access_key=secret\naws_session_token=${token}\n`,
    )
  issue('first')
  const storage = await s3.open({ AWS_ACCESS_KEY_ID: '' })
  await storage.write('file', 'text')
  s3.isExpired = ({ headers }) => headers['x-amz-security-token'] !== 'second'
  await assert.rejects(storage.read('file'), isTemporary)
  rmSync(credentials)
  await assert.rejects(storage.read('file'), isTemporary)
  issue('second')
  assert.equal(String(await storage.read('file')), 'text')
})

test('an expired token from the environment is retried, and then is a permanent failure', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  await storage.write('file', 'text')
  let failures = 3
  s3.isExpired = () => failures-- > 0
  assert.equal(await storage.modifiedMs('file'), s3.nowMs)
  s3.isExpired = () => true
  await assert.rejects(storage.list(), { code: 'PERMISSION_DENIED', exitCode: EXIT.failed })
})

test('a custom endpoint is addressed by path, or by host on request', async (t) => {
  const s3 = await startMockS3(t)
  const { lookup } = dns
  t.mock.method(dns, 'lookup', (_host: string, options: dns.LookupOptions, done: () => void) =>
    lookup('127.0.0.1', options, done),
  )
  const urlOf = async (style: string) => {
    await (await s3.open({ AWS_ENDPOINT_URL: `http://localhost:${s3.port}`, AWS_S3_ADDRESSING_STYLE: style })).read(
      'file',
    )
    return s3.lastUrl
  }
  assert.equal(await urlOf(''), 'localhost/bucket/prod/file')
  assert.equal(await urlOf('virtual'), 'bucket.localhost/prod/file')
  await assert.rejects(urlOf('host'), { exitCode: EXIT.usage })
})

test('a delayed renewal does not undo a takeover', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  const lease = (id: string) => Buffer.from(JSON.stringify({ id, ...thisProcess() }))
  await storage.write('lease', lease('first'))
  s3.beforePut = () => void s3.objects.set('prod/lease', { body: lease('second'), modifiedMs: s3.nowMs })
  await assert.rejects(renewLease(storage, 'lease', 'first'), { code: 'OPERATOR_CONFLICT' })
  await renewLease(storage, 'lease', 'second')
})

test('a lease is renewed without conditional writes, and expires in a full bucket', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  await storage.write('lease', JSON.stringify({ pid: 1, host: 'another host' }))
  s3.beforePut = ({ headers }) => (headers['if-match'] ? [501, 'NotImplemented'] : undefined)
  s3.nowMs += 5_000
  await storage.touch('lease')
  assert.equal(await storage.modifiedMs('lease'), s3.nowMs)
  s3.beforePut = () => [403, 'QuotaExceeded']
  await requireFreeLease(storage, 'lease', s3.nowMs + 31_000)
})

/** Listings, credentials and addressing on servers that differ from AWS. */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test } from 'node:test'
import { isTemporary } from '../../../../tools/backup/schedule.ts'
import { EXIT } from '../../../../tools/cli/index.ts'
import { startMockS3 } from '../mock-s3.ts'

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
      await assert.rejects(storage.list(), { exitCode: EXIT.unavailable })
      await assert.rejects(storage.removeAll(), { exitCode: EXIT.unavailable })
    } else {
      assert.deepEqual(await storage.list(), ['a', 'b', 'c', 'd', 'e'])
      await storage.removeAll()
      assert.equal(s3.objects.size, 0)
    }
  }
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

/** Responses that a proxy sends in place of S3, for each operation and for whole commands. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { test } from 'node:test'
import { MANIFEST, readManifest } from '../../../../tools/backup/manifest.ts'
import { EXIT } from '../../../../tools/cli/index.ts'
import { startFlotilla } from '../../../support/cli/databases.ts'
import { clock, run } from '../../../support/cli/run.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { type ProxyReply, startMockS3 } from '../mock-s3.ts'

const BUCKET = 's3://bucket/prod'
const UNAVAILABLE = { code: 'UNAVAILABLE', exitCode: EXIT.unavailable }
/** The SDK parses this as XML. */
const PAGE = '<html><body>Back soon</body></html>'
const DATED = { 'Last-Modified': new Date(0).toUTCString() }
const REPLIES = {
  'an empty 200': { status: 200 },
  'an empty 200 with a weak ETag': { status: 200, headers: { ETag: 'W/"0"' } },
  'an HTML page': { status: 200, body: PAGE },
  'a static file': { status: 200, headers: { ETag: '"5f-23"', ...DATED }, body: PAGE },
  'a redirect': { status: 302, headers: { Location: '/login' } },
  'a 403': { status: 403, body: PAGE },
  'an empty 404': { status: 404 },
  'a 404 with text': { status: 404, body: '404 page not found' },
  'a 404 with another code': { status: 404, body: '<Error><Code>NotFound</Code></Error>' },
  'a 412': { status: 412 },
  'a 507': { status: 507, body: PAGE },
} satisfies Record<string, ProxyReply>
/** Two parts. */
const LARGE = Buffer.alloc(8 * 1024 * 1024 + 1, 'x')

const listsUploads = ({ method, url = '' }: IncomingMessage): boolean => method === 'GET' && /[?&]uploads/.test(url)

/** Answers every second request of each method and URL, beginning with the first. */
function alternating(reply: ProxyReply): (request: IncomingMessage) => ProxyReply | undefined {
  const answered = new Set<string>()
  return ({ method, url }) => {
    if (answered.delete(`${method} ${url}`)) return undefined
    answered.add(`${method} ${url}`)
    return reply
  }
}

for (const [name, reply] of Object.entries(REPLIES))
  test(`${name} is an outage for every required operation`, async (t) => {
    const s3 = await startMockS3(t)
    const storage = await s3.open()
    const names = ['a', 'b', 'c', 'd', 'e']
    const answer = alternating(reply)
    s3.proxy = (request) =>
      reply.status >= 300 && reply.status < 500 && listsUploads(request) ? undefined : answer(request)
    for (const name of names) await storage.write(name, name)
    assert.deepEqual(await storage.list(), names)
    assert.deepEqual([String(await storage.read('a')), await storage.modifiedMs('a')], ['a', s3.nowMs])
    const upload = await storage.upload('large')
    await upload.append(LARGE)
    const large = await upload.finish()
    assert.ok(s3.objects.get(`prod/${large}`)?.body.equals(LARGE))
    s3.uploads.set('prod/abandoned', [])
    await storage.removeAll()
    assert.deepEqual([s3.objects.size, s3.uploads.size], [0, 0])

    // A rejected condition must not be taken for an unsupported one, which leads to an unconditional write.
    s3.proxy = ({ headers }) => (headers['if-none-match'] === undefined ? undefined : reply)
    await assert.rejects(storage.writeIf('lease', undefined, Buffer.from('holder')), UNAVAILABLE)
    assert.equal(s3.objects.size, 0)
  })

test("a proxy's limit on the size of requests is no outage", async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  let requests = 0
  s3.proxy = () => {
    requests++
    return { status: 413, body: PAGE }
  }
  const fatal = { code: 'INVALID_ARGUMENT', exitCode: EXIT.failed }
  await assert.rejects(storage.write('a', 'a'), fatal)
  await assert.rejects(storage.writeIf('a', undefined, Buffer.from('a')), fatal)
  assert.equal(requests, 2)
})

test('a refused listing of uploads is not retried', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  const missing = { status: 501, body: '<Error><Code>NotImplemented</Code></Error>' }
  for (const reply of [REPLIES['a 403'], REPLIES['an empty 404'], missing]) {
    await storage.write('a', 'a')
    let listings = 0
    s3.proxy = (request) => (listsUploads(request) && ++listings ? reply : undefined)
    await storage.removeAll()
    assert.deepEqual([listings, s3.objects.size], [1, 0])
  }
})

test('a listed manifest that the server does not find is missing, not corrupt', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  await storage.write(MANIFEST, '{}')
  await assert.rejects(readManifest(storage), /is corrupt/)
  const missing = { status: 404, body: '<Error><Code>NoSuchKey</Code></Error>' }
  s3.proxy = ({ url }) => (url?.includes(MANIFEST) ? missing : undefined)
  await assert.rejects(readManifest(storage), /is missing/)
})

test('a directory bucket is used through a session', async (t) => {
  const s3 = await startMockS3(t)
  s3.isExpired = ({ url, headers }) => !url?.includes('?session') && headers['x-amz-s3session-token'] !== 'session'
  const storage = await s3.open({}, 'bucket--usw2-az1--x-s3')
  await storage.write('a', 'content')
  assert.deepEqual([await storage.list(), String(await storage.read('a'))], [['a'], 'content'])
})

test('a listing that is cut off, or is of another prefix, is an outage', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  await storage.write('a', '')
  await storage.write('b', '')
  const listing = async (prefix: string) => (await fetch(`${s3.env.AWS_ENDPOINT_URL}/bucket/?prefix=${prefix}`)).text()
  const whole = await listing('prod/')
  const cuts = [...whole.matchAll(/<|(?<=<)/g)].map(({ index }) => whole.slice(0, index))
  for (const body of [...cuts, await listing('other/')]) {
    s3.proxy = alternating({ status: 200, body })
    assert.deepEqual(await storage.list(), ['a', 'b'], body)
  }
})

for (const etags of ['md5', 'kms', 'opaque'] as const)
  test(`an object is read whole and with its time if its ETag is ${etags}`, async (t) => {
    const s3 = Object.assign(await startMockS3(t), { etags })
    const storage = await s3.open()
    await storage.write('file', 'content')
    let requests = 0
    s3.proxy = () => void requests++
    assert.deepEqual([String(await storage.read('file')), requests], ['content', etags === 'opaque' ? 2 : 1])
    const ETag = `"${hash('md5', 'content')}"`
    const encrypted = etags === 'kms' ? { 'x-amz-server-side-encryption': 'aws:kms' } : {}
    for (const reply of [
      { status: 200, headers: { ETag, ...DATED, ...encrypted }, body: 'cont' },
      { status: 200, headers: { ETag }, body: 'content' },
    ]) {
      s3.proxy = ({ url }) => (url?.includes('/file?') ? reply : undefined)
      await assert.rejects(storage.read('file'), UNAVAILABLE)
    }
  })

test('an upload is complete after a lost reply only if its object exists', async (t) => {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  const [kept, lost] = [await storage.upload('kept'), await storage.upload('lost')]
  for (const upload of [kept, lost]) await upload.append(LARGE)
  s3.lostReplies = 1
  assert.deepEqual([await kept.finish()], await storage.list())
  s3.proxy = ({ method }) => void (method === 'POST' && s3.uploads.clear())
  await assert.rejects(lost.finish(), UNAVAILABLE)
})

test('the backup commands behind a failing proxy', async (t) => {
  const source = await startFlotilla(t)
  /** Shortens the pauses between retries. */
  const after: typeof clock.after = (delayMs, run) => clock.after(delayMs <= 3_000 ? delayMs / 100 : delayMs, run)

  await t.test('restore does not fall back to an older backup', async (t) => {
    const s3 = await startMockS3(t)
    const options = { env: { ...s3.env, XDG_STATE_HOME: temporaryDirectory(t) }, after }
    let newest = ''
    for (const value of ['old', 'new']) {
      await source.put('key', value)
      newest = JSON.parse((await run(['-e', source.url, 'backup', BUCKET], options)).stdout)
        .backup.split('/')
        .at(-1)
    }
    const target = await startFlotilla(t)
    s3.proxy = ({ url }) => (url?.includes(`${newest}%2F`) ? REPLIES['an HTML page'] : undefined)
    assertExit(await run(['-e', target.url, 'restore', BUCKET], options), EXIT.unavailable)
    s3.proxy = alternating(REPLIES['an empty 200'])
    assertExit(await run(['-e', target.url, 'restore', BUCKET], options), 0)
    assert.deepEqual(await target.contents(), { key: 'new' })
  })

  for (const flags of [
    ['--every', '1s'],
    ['--continuous', '--interval', '1s'],
  ])
    await t.test(`${flags[0]} outlasts a proxy's 404`, async (t) => {
      const s3 = await startMockS3(t)
      let stop = (): void => {}
      let hasWarned = false
      let written: Promise<unknown> | undefined
      const onOutput = (text: string): void => {
        if (text.includes('HTTP 404')) {
          hasWarned = true
          s3.proxy = () => undefined
        } else if (text.startsWith('{') && hasWarned) stop()
        else if (text.startsWith('{')) {
          s3.proxy = () => REPLIES['an empty 404']
          written ??= source.put('key', flags.join(' '))
        }
      }
      const ran = await run(['-e', source.url, 'backup', BUCKET, ...flags], {
        env: s3.env,
        after,
        onOutput,
        onSignal: (handler) => {
          stop = () => handler('SIGINT')
        },
      })
      await written
      assertExit(ran, EXIT.interrupted)
      assertExit(await run(['backup-verify', BUCKET], { env: s3.env }), 0)
    })
})

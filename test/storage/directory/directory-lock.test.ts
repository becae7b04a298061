/** The checks of ownership, without a running store. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { DirectoryLock } from '../../../src/storage/directory/directory-lock.ts'
import { DirectoryLostError } from '../../../src/storage/directory/lock-file.ts'
import { describeThisProcess } from '../../../src/storage/directory/lock-holder.ts'
import { EngineFiles } from '../../../src/storage/engines/engine-files.ts'
import { MemoryKvStore } from '../../../src/storage/engines/memory/index.ts'
import { DiskFiles, DiskProbe, FileRecord, MemoryDisk, processState, thisProcess } from '../../../src/storage/index.ts'
import { ChecksummedKvStore } from '../../../src/storage/integrity/checksummed-kv-store.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'requires /proc' }
const FILE_SYSTEMS = { ext4: 0xef53, NFS: 0x6969 }

async function hold(t: TestContext, type = FILE_SYSTEMS.ext4) {
  t.mock.method(fs, 'statfsSync', () => ({ type }))
  const root = temporaryDirectory()
  const lock = await DirectoryLock.take(root)
  t.after(() => lock.release())
  return { root, file: lock.file, displace: () => fs.rmSync(path.join(root, 'lock.000001')) }
}

test('a pid counts only with its start time, boot and namespace', ON_LINUX, () => {
  const changes = [{}, { startTicks: '1' }, { startTicks: '' }, { boot: 'another' }, { namespace: 'pid:[1]' }]
  const states = changes.map((change) => processState({ ...thisProcess(), ...change }))
  assert.deepEqual(states, ['running', 'exited', 'unknown', 'unknown', 'unknown'])
})

test('a zombie has exited', ON_LINUX, async () => {
  const child = spawn('true')
  // The child is not reaped while this thread is busy.
  while (!fs.readFileSync(`/proc/${child.pid}/stat`, 'utf8').includes(') Z '));
  assert.equal(processState({ ...thisProcess(), pid: child.pid ?? 0, startTicks: '' }), 'exited')
  await once(child, 'exit')
})

test('without /proc, a reused pid does not keep a directory locked, even if the clock was set back', async (t) => {
  for (const name of ['readFileSync', 'readlinkSync'] as const) {
    const read: (file: string, encoding: 'utf8') => string = fs[name]
    t.mock.method(fs, name, (file: string, encoding: 'utf8') =>
      read(String(file).startsWith('/proc/') ? '' : file, encoding),
    )
  }
  const holder = { ...thisProcess(), pid: process.ppid, session: 'earlier' }
  assert.deepEqual([holder.boot, processState(holder)], ['', 'unknown'])
  const file = path.join(temporaryDirectory(), 'lock.000001')
  fs.writeFileSync(file, JSON.stringify(holder))
  fs.utimesSync(file, 0, new Date(Date.now() + 86_400_000))
  await (await DirectoryLock.take(path.dirname(file))).release()
  assert(!fs.existsSync(file))
})

test('a file system without hard links is named as the cause, and the failure leaves the directory unlocked', async (t) => {
  const root = temporaryDirectory()
  for (const code of ['EPERM', 'ENOTSUP', 'ENOSYS']) {
    const link = t.mock.method(fs, 'linkSync', () => {
      throw Object.assign(new Error('link failed'), { code })
    })
    await assert.rejects(DirectoryLock.take(root), { code: 'IO_ERROR', message: /must support hard links/ })
    link.mock.restore()
  }
  assert.deepEqual(fs.readdirSync(root), ['lock'])
  await (await DirectoryLock.take(root)).release()
})

test('of 50 simultaneous opens in one process, one succeeds', async () => {
  const root = temporaryDirectory()
  const results = await Promise.allSettled(Array.from({ length: 50 }, () => DirectoryLock.take(root)))
  for (const result of results) {
    if (result.status === 'fulfilled') await result.value.release()
    else assert.match(result.reason.message, /in this process/)
  }
  assert.equal(results.filter(({ status }) => status === 'fulfilled').length, 1)
})

test(
  'a descriptor that survived execve does not keep a directory locked, unlike a holder in this program',
  ON_LINUX,
  async (t) => {
    const root = temporaryDirectory()
    await (await DirectoryLock.take(root)).release()
    const inherited = fs.openSync(path.join(root, 'lock', 'LOCK'), 'r')
    t.after(() => fs.closeSync(inherited))
    const file = path.join(root, 'lock.000001')
    const holder = { ...describeThisProcess(), session: 'of another binding' }
    fs.writeFileSync(file, JSON.stringify(holder))
    await assert.rejects(DirectoryLock.take(root), { code: 'STORE_LOCKED' })
    fs.writeFileSync(file, JSON.stringify({ ...holder, started: '2020-01-01T00:00:00.000Z' }))
    const held = fs.openSync(file, 'r')
    await assert.rejects(DirectoryLock.take(root), { code: 'STORE_LOCKED' })
    fs.closeSync(held)
    await (await DirectoryLock.take(root)).release()
  },
)

test('a replaced directory is lost, and does not open while its engine could be shared', async (t) => {
  const { root, file } = await hold(t)
  fs.rmSync(root, { recursive: true })
  fs.mkdirSync(root)
  fs.writeFileSync(path.join(root, 'lock.000001'), '{"released":true}')
  assert(file.checkSync() instanceof DirectoryLostError)
  await assert.rejects(DirectoryLock.take(root), { code: 'STORE_LOCKED' })
})

test('a disk that fails to answer is not a lost directory', async (t) => {
  const { root, file } = await hold(t)
  const fail = (): never => {
    throw Object.assign(new Error('timed out'), { code: 'ETIMEDOUT' })
  }
  t.mock.method(fs, 'statSync', fail)
  for (const name of ['stat', 'access'] as const) t.mock.method(fs.promises, name, async () => fail())
  const probe = new DiskProbe(root, file)
  assert.deepEqual([file.checkSync(), await probe.run()], [undefined, undefined])
  await probe.close()
})

for (const [kind, type] of Object.entries(FILE_SYSTEMS)) {
  test(`${kind}: a displaced owner neither completes a running append nor changes a file`, async (t) => {
    const { root, file, displace } = await hold(t, type)
    const files = new DiskFiles(root, file)
    const segment = files.open('segment', 'append')
    const append = () => new Promise((resolve) => segment.appendAndSync([Buffer.from('entry')], resolve))
    assert.equal(await append(), undefined)
    const { write } = fs
    const writing = t.mock.method(fs, 'write', (...args: unknown[]) => {
      displace()
      Reflect.apply(write, fs, args)
    })
    assert((await append()) instanceof DirectoryLostError)
    writing.mock.restore()
    const text = 'the entries of the next owner'
    fs.writeFileSync(path.join(root, 'segment'), text)
    assert((await append()) instanceof DirectoryLostError)
    segment.close()
    assert.throws(() => files.remove('segment'), DirectoryLostError)
    assert.equal(fs.readFileSync(path.join(root, 'segment'), 'utf8'), text)
  })

  test(`${kind}: a displaced owner does not write to its engine`, async (t) => {
    const { file, displace } = await hold(t, type)
    const kv = new ChecksummedKvStore(new MemoryKvStore(new MemoryDisk()), false)
    kv.ownership = file
    const batch = kv.batch()
    batch.put('a', Buffer.from('1'))
    displace()
    await assert.rejects(batch.write(), { code: 'IO_ERROR' })
    assert.deepEqual(await kv.getMany(['a']), [undefined])
  })

  test(`${kind}: the checks of a write block only on a local file system`, async (t) => {
    const { root, file } = await hold(t, type)
    const segment = new DiskFiles(root, file).open('segment', 'append')
    const kv = new ChecksummedKvStore(new MemoryKvStore(new MemoryDisk()), false)
    kv.ownership = file
    const stats = [t.mock.method(fs, 'statSync'), t.mock.method(fs.promises, 'stat')]
    await new Promise((resolve) => segment.appendAndSync([Buffer.from('entry')], resolve))
    await Promise.all([kv.batch().write(), kv.close()])
    assert.deepEqual(
      stats.map(({ mock }) => mock.callCount() > 0),
      [kind === 'ext4', kind === 'NFS'],
    )
    segment.close()
  })
}

test('an answer that was delayed past a takeover is not trusted', async (t) => {
  const { file, displace } = await hold(t, FILE_SYSTEMS.NFS)
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  t.mock.method(fs.promises, 'stat', async (name: string) => fs.statSync(name, { bigint: true }))
  const checked = file.check()
  displace()
  nowMs += 3_000
  assert((await checked) instanceof DirectoryLostError)
})

test('the removal of the active segment is a loss, also after a rollover, unless the log removed it', async () => {
  const files = new DiskFiles(temporaryDirectory())
  files.open('first', 'append').close()
  files.remove('first')
  files.open('second', 'append').close()
  assert.equal(await files.hasLostFile(), false)
  fs.rmSync(path.join(files.root, 'second'))
  assert.equal(await files.hasLostFile(), true)
  files.open('third', 'append').close()
  assert.equal(await files.hasLostFile(), true)
})

test('a displaced owner writes no records', async (t) => {
  const { root, file, displace } = await hold(t)
  displace()
  new EngineFiles(root, path.join(root, 'level'), file).corruption.setSuspect(true)
  await assert.rejects(new FileRecord(root, 'audit', file).write('entry'), { code: 'IO_ERROR' })
  assert.deepEqual(fs.readdirSync(root), ['lock'])
})

import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import type { Readable } from 'node:stream'
import test from 'node:test'
import { FORMAT_BASELINE, FORMAT_FIRST, FORMAT_READ } from '../../../src/base/index.ts'
import { FORMAT_COMPRESSED_DIRECTORY } from '../../../src/storage/directory/data-directory.ts'
import { describeThisProcess } from '../../../src/storage/directory/lock-holder.ts'
import { acquireDataDirectory, LogStoreError, type LogStoreErrorCode } from '../../../src/storage/index.ts'
import { program } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

/** The identity and the exclusive lock of a data directory. */
const HOLDER = program('test/storage/holding-process')

const failsWith =
  (code: LogStoreErrorCode, message: RegExp) =>
  (error: unknown): boolean =>
    error instanceof LogStoreError && error.code === code && message.test(error.message)

function lockFiles(directory: string): string[] {
  return fs.readdirSync(directory).filter((name) => name.startsWith('lock.'))
}

/** Writes a lock as some other process would have left it. */
function plantLock(directory: string, change: Record<string, unknown>): void {
  const [name] = lockFiles(directory)
  assert(name !== undefined)
  const holder = JSON.parse(fs.readFileSync(path.join(directory, name), 'utf8')) as Record<string, unknown>
  fs.writeFileSync(path.join(directory, name), JSON.stringify({ ...holder, ...change }))
}

test('a directory is created once and remembers whose it is', async (context) => {
  const directory = path.join(temporaryDirectory(context), 'deep', 'data')
  const first = await acquireDataDirectory(directory, { storeId: 's1' }, () => 'first')
  assert.equal(first.path, directory)
  assert.equal(first.storeId, 's1')
  assert.equal(first.incarnation, 'first')
  assert.equal(first.created, true)
  await first.release()
  await first.release()
  const second = await acquireDataDirectory(directory, { storeId: 's1' }, () => assert.fail('the incarnation is fixed'))
  assert.equal(second.incarnation, 'first')
  assert.equal(second.created, false)
  await second.release()
  assert.deepEqual(fs.readdirSync(directory).sort(), ['flotilla.json', 'lock', 'lock.000002'])
})

test('a directory of another store is refused and left alone', async (context) => {
  const directory = temporaryDirectory(context)
  await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
  const before = fs.readdirSync(directory)
  const refused = failsWith('STORE_MISMATCH', /belongs to store s1, not s2/)
  await assert.rejects(
    acquireDataDirectory(directory, { storeId: 's2' }, () => 'y'),
    refused,
  )
  assert.deepEqual(fs.readdirSync(directory), before)
})

test('a newer or unreadable identity is refused', async (context) => {
  const directory = temporaryDirectory(context)
  const identity = path.join(directory, 'flotilla.json')
  fs.writeFileSync(identity, JSON.stringify({ format: FORMAT_READ + 1 }))
  await assert.rejects(
    acquireDataDirectory(directory, { storeId: 's1' }, () => 'x'),
    failsWith('UNSUPPORTED_VERSION', new RegExp(`format ${FORMAT_READ + 1}`)),
  )
  fs.writeFileSync(identity, '{"format": 1')
  await assert.rejects(
    acquireDataDirectory(directory, { storeId: 's1' }, () => 'x'),
    failsWith('STORE_MISMATCH', /not readable/),
  )
})

test('a directory is marked with the format that it may hold, once its cluster uses it', async (context) => {
  const directory = temporaryDirectory(context)
  const owner = { storeId: 's1', clusterId: 'one' }
  const held = await acquireDataDirectory(directory, owner, () => 'x')
  assert.equal(held.format, FORMAT_FIRST)
  held.join()
  await held.raiseFormat(FORMAT_BASELINE)
  await held.raiseFormat(FORMAT_FIRST)
  assert.equal(held.format, FORMAT_BASELINE)
  await held.release()
  const identity = JSON.parse(fs.readFileSync(path.join(directory, 'flotilla.json'), 'utf8')) as unknown
  assert.deepEqual(identity, { format: FORMAT_BASELINE, storeId: 's1', incarnation: 'x', cluster: 'one' })
  const again = await acquireDataDirectory(directory, owner, () => assert.fail('not new'))
  assert.equal(again.format, FORMAT_BASELINE)
  await again.release()
})

test('one process cannot take it twice', async (context) => {
  const directory = temporaryDirectory(context)
  const held = await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')
  const refused = failsWith('STORE_LOCKED', /already open in this process/)
  await assert.rejects(
    acquireDataDirectory(directory, { storeId: 's1' }, () => 'x'),
    refused,
  )
  await held.release()
  await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
})

test('another process is told who holds it, and takes over when that one is killed', async (context) => {
  const directory = temporaryDirectory(context)
  const child = spawn(process.execPath, [...HOLDER, directory], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = new Promise((resolve) => child.on('exit', resolve))
  try {
    await new Promise<void>((resolve, reject) => {
      child.stdout.once('data', () => resolve())
      child.once('exit', () => reject(new Error('the holder stopped')))
    })
    await assert.rejects(
      acquireDataDirectory(directory, { storeId: 's1' }, () => 'x'),
      failsWith('STORE_LOCKED', new RegExp(`in use by process ${child.pid} `)),
    )
  } finally {
    child.kill('SIGKILL')
    await exited
  }
  const taken = await acquireDataDirectory(directory, { storeId: 's1' }, () => assert.fail('not new'))
  assert.deepEqual(lockFiles(directory), ['lock.000002'])
  await taken.release()
})

test('of many processes that start at once, one gets it', async (context) => {
  const directory = temporaryDirectory(context)
  // The lock of a process that is surely gone.
  const dead = spawnSync(process.execPath, ['-e', '0'])
  await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
  plantLock(directory, { released: undefined, ...describeThisProcess(), pid: dead.pid })
  const children = Array.from({ length: 4 }, () =>
    spawn(process.execPath, [...HOLDER, directory], { stdio: ['ignore', 'pipe', 'ignore'] }),
  )
  const outcomes = await Promise.all(
    children.map(
      (child) =>
        new Promise<string>((resolve) => {
          child.stdout.once('data', () => resolve('held'))
          child.once('exit', (code) => resolve(`exit ${code}`))
        }),
    ),
  )
  for (const child of children) child.kill('SIGKILL')
  assert.deepEqual(outcomes.sort(), ['exit 3', 'exit 3', 'exit 3', 'held'])
})

/** What a release before the kernel's lock would have written. */
const OLD_HOLDER = { kernelLock: undefined }

test('a holder without the kernel lock is checked by its process information', async (context) => {
  const dead = spawnSync(process.execPath, ['-e', '0'])
  const cases: readonly (readonly [change: Record<string, unknown>, outcome: 'taken' | RegExp])[] = [
    [{ ...OLD_HOLDER, pid: dead.pid }, 'taken'],
    [{ ...OLD_HOLDER, pid: process.ppid, startTicks: '' }, new RegExp(`in use by process ${process.ppid} `)],
    [{ ...OLD_HOLDER, boot: 'an earlier one' }, 'taken'],
    [{ ...OLD_HOLDER, host: 'elsewhere', boot: 'its own' }, 'taken'],
    [{ ...OLD_HOLDER, host: 'elsewhere', namespace: 'pid:[1]' }, 'taken'],
    [{ pid: 'x' }, 'taken'],
  ]
  for (const [change, outcome] of cases) {
    const directory = temporaryDirectory(context)
    await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
    plantLock(directory, { released: undefined, ...describeThisProcess(), ...change })
    const next = acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')
    if (outcome === 'taken') await (await next).release()
    else await assert.rejects(next, failsWith('STORE_LOCKED', outcome))
  }
})

test('a holder without the kernel lock on an unknown host blocks while its engine is open', async (context) => {
  const directory = temporaryDirectory(context)
  await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
  plantLock(directory, {
    released: undefined,
    ...describeThisProcess(),
    ...OLD_HOLDER,
    host: 'elsewhere',
    boot: 'its own',
  })
  const program = `const { ClassicLevel } = require('classic-level')
    new ClassicLevel(process.argv[1]).open().then(() => console.log('open')); setInterval(() => {}, 1000)`
  const engine = spawn(process.execPath, ['-e', program, path.join(directory, 'level')], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(engine, 'exit')
  try {
    await once(engine.stdout, 'data')
    await assert.rejects(
      acquireDataDirectory(directory, { storeId: 's1' }, () => 'x'),
      failsWith('STORE_LOCKED', /in use by process \d+ on elsewhere /),
    )
  } finally {
    engine.kill('SIGKILL')
    await exited
  }
  await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
})

/** A command in namespaces of its own, as a container has them. */
function contained(host: string, command: readonly string[]): string[] {
  return [
    'unshare',
    '-u',
    '-n',
    '-p',
    '-f',
    '--mount-proc',
    'sh',
    '-c',
    `hostname ${host} && exec "$@"`,
    'sh',
    ...command,
  ]
}

const cannotContain = spawnSync('unshare', ['-u', '-n', '-p', '-f', '--mount-proc', 'true']).status !== 0

test('a container that comes back under another name takes its volume again, but not from one that runs', {
  skip: cannotContain && 'this user may not make namespaces',
}, async (context) => {
  const directory = temporaryDirectory(context)
  const hold = (host: string): ChildProcess & { stdout: Readable } => {
    const [program = '', ...words] = contained(host, [process.execPath, ...HOLDER, directory])
    return spawn(program, words, { stdio: ['ignore', 'pipe', 'inherit'], detached: true }) as ChildProcess & {
      stdout: Readable
    }
  }
  for (const host of ['pod-1a', 'pod-2b']) {
    const holder = hold(host)
    const exited = once(holder, 'exit')
    try {
      const [said] = (await once(holder.stdout, 'data')) as [Buffer]
      assert.equal(said.toString(), 'held\n')
      const late = hold('pod-late')
      assert.deepEqual(await once(late, 'exit'), [3, null])
      await assert.rejects(
        acquireDataDirectory(directory, { storeId: 's1' }, () => 'x'),
        failsWith('STORE_LOCKED', new RegExp(`in use by process \\d+ on ${host} started`)),
      )
    } finally {
      // The whole group: what runs inside is a child of the one that made the namespaces.
      if (holder.pid !== undefined) process.kill(-holder.pid, 'SIGKILL')
      await exited
    }
  }
})

test('a corrupt lock does not block start-up', async (context) => {
  const directory = temporaryDirectory(context)
  await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
  fs.writeFileSync(path.join(directory, 'lock', 'CURRENT'), 'nonsense')
  await (await acquireDataDirectory(directory, { storeId: 's1' }, () => 'x')).release()
})

test('a directory belongs to the cluster that a process joined with it first', async (context) => {
  const directory = temporaryDirectory(context)
  const take = async (clusterId?: string, joins = true): Promise<string> => {
    const taken = await acquireDataDirectory(directory, { storeId: 's1', clusterId }, () => 'x')
    if (joins) taken.join()
    await taken.release()
    return fs.readFileSync(path.join(directory, 'flotilla.json'), 'utf8')
  }
  // As a release that knew no cluster left it, and as a program that opens a store on its own does.
  assert.deepEqual(JSON.parse(await take()), { format: 1, storeId: 's1', incarnation: 'x' })
  // One that was refused there, or ended before it knew, leaves no trace.
  assert.deepEqual(JSON.parse(await take('east', false)), { format: 1, storeId: 's1', incarnation: 'x' })
  const adopted = await take('north')
  assert.deepEqual(JSON.parse(adopted), { format: 1, storeId: 's1', incarnation: 'x', cluster: 'north' })
  assert.equal(await take(), adopted)
  assert.equal(await take('north'), adopted)
  await assert.rejects(
    take('south'),
    failsWith(
      'STORE_MISMATCH',
      /belongs to cluster north, and cluster\.id is south: set cluster\.id back to north, or/,
    ),
  )
})

test('a permission error gives the user id if there is no user name', async (context) => {
  const file = path.join(temporaryDirectory(context), 'file')
  fs.writeFileSync(file, '')
  context.mock.method(os, 'userInfo', () => {
    throw new Error('ENOENT: uv_os_get_passwd')
  })
  await assert.rejects(
    acquireDataDirectory(file, { storeId: 's1' }, () => 'x'),
    failsWith('IO_ERROR', new RegExp(`check that user id ${process.getuid?.()} may write there`)),
  )
})

test('a directory that cannot be used says why', async (context) => {
  const file = path.join(temporaryDirectory(context), 'file')
  fs.writeFileSync(file, '')
  await assert.rejects(
    acquireDataDirectory(file, { storeId: 's1' }, () => 'x'),
    failsWith('IO_ERROR', /cannot use the data directory .*file/),
  )
})

test('the mark for compressed tables is no cluster format, and preserves that format', async (context) => {
  const directory = temporaryDirectory(context)
  const stored = () => JSON.parse(fs.readFileSync(path.join(directory, 'flotilla.json'), 'utf8'))
  const acquire = () => acquireDataDirectory(directory, { storeId: 's1', clusterId: 'c' }, () => 'first')
  const first = await acquire()
  await Promise.all([first.raiseFormat(FORMAT_BASELINE), first.markCompressed()])
  assert.deepEqual(stored(), { format: 11, clusterFormat: FORMAT_BASELINE, storeId: 's1', incarnation: 'first' })
  assert(FORMAT_COMPRESSED_DIRECTORY > FORMAT_BASELINE && FORMAT_COMPRESSED_DIRECTORY !== FORMAT_READ)
  await first.release()
  const second = await acquire()
  assert.deepEqual([second.format, second.isCompressed], [FORMAT_BASELINE, true])
  second.join()
  await second.raiseFormat(FORMAT_READ)
  await second.release()
  assert.deepEqual([stored().format, stored().clusterFormat], [11, FORMAT_READ])
})

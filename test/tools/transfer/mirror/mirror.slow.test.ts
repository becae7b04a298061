/**
 * Tests `flotilla mirror` between two in-process stores. `test/process/mirror.process.test.ts` covers kills and
 * switchover.
 */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { HttpClient } from '../../../../src/client/index.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../../tools/dev/cluster/ports.ts'
import type { MirrorLine } from '../../../../tools/transfer/mirror/run-mirror.ts'
import { type Ran, run } from '../../../support/cli/run.ts'
import { type RunningStore, startStore } from '../../../support/cluster/running-store.ts'

const WAIT_MS = 30_000

/** A single-store cluster that can restart with the same data and address. */
class Restartable {
  readonly #t: TestContext
  readonly #settings: Record<string, string>
  #running: RunningStore
  readonly client: HttpClient

  static async start(t: TestContext): Promise<Restartable> {
    const settings = { 'gateway.listen': `127.0.0.1:${await freePort()}` }
    let store: Restartable | undefined
    // Registered first, so that the store stops before its directory is removed.
    t.after(() => store?.stop())
    store = new Restartable(t, settings, await startStore(t, settings))
    return store
  }

  constructor(t: TestContext, settings: Record<string, string>, running: RunningStore) {
    this.#t = t
    this.#settings = { ...settings, 'store.dir': running.dir }
    this.#running = running
    this.client = new HttpClient(running.base)
  }

  get base(): string {
    return this.#running.base
  }

  async stop(): Promise<void> {
    await this.#running.node.stop()
  }

  async startAgain(): Promise<void> {
    this.#running = await startStore(this.#t, this.#settings)
  }

  /** Returns the user keys. */
  async keys(): Promise<string[]> {
    const keys: string[] = []
    for await (const { key } of this.client.scan()) keys.push(Buffer.from(key).toString())
    return keys.filter((key) => !key.startsWith('flotilla/'))
  }
}

async function pair(t: TestContext): Promise<[Restartable, Restartable]> {
  return await Promise.all([Restartable.start(t), Restartable.start(t)])
}

function mirror(from: Restartable, to: Restartable, ...words: readonly string[]): Promise<Ran> {
  return run(['mirror', from.base, to.base, '--until-caught-up', ...words])
}

/** Starts a mirror that runs until the test stops it. */
function following(from: Restartable, to: Restartable, ...words: readonly string[]) {
  let end = (): void => {}
  const ran = run(['mirror', from.base, to.base, ...words], {
    onSignal: (handler) => {
      end = () => handler('SIGTERM')
    },
  })
  return { ran, end: () => end() }
}

function lastLine({ stdout, stderr }: Ran): MirrorLine {
  const line = stdout.trimEnd().split('\n').at(-1)
  assert.ok(line, stderr)
  return JSON.parse(line)
}

/** These tests mostly wait, so they run concurrently. */
describe('a mirror between two stores', { concurrency: true }, () => {
  it('copies TTLs and keeps renewed keys alive', async (t) => {
    const [from, to] = await pair(t)
    await from.client.put('session', 'alive', { ttl: 8 })
    await from.client.put('later', 'x', { ttl: 1_000 })
    const { ran } = following(from, to)
    // The mirror may take longer to start than the keys live.
    await poll('it is there', WAIT_MS, async () => {
      await from.client.put('session', 'alive', { ttl: 8 })
      await from.client.put('cache', 'x', { ttl: 3 })
      return (await to.keys()).length === 3
    })
    const { expiresIn = 0 } = (await to.client.getEntry('later')) ?? {}
    assert.ok(expiresIn > 950 && expiresIn <= 1_003, `${expiresIn} s`)
    for (let round = 0; round < 10; round++) {
      await from.client.touch('session', { ttl: 8 })
      await delay(1_000)
      assert.notEqual(await to.client.get('session'), undefined, `gone after ${round} s`)
    }
    assert.equal(await to.client.get('cache'), undefined)
    await from.client.put('later', 'stays now')
    await poll('it stays there, too', WAIT_MS, async () => {
      const entry = await to.client.getEntry('later')
      return entry?.expiresIn === undefined && Buffer.from(entry?.value ?? '').toString() === 'stays now'
    })
    await poll('what is not kept alive goes', WAIT_MS, async () => (await to.client.get('session')) === undefined)
    await to.client.del('flotilla/mirrors/')
    const { exitCode, stderr } = await ran
    assert.equal(exitCode, 4)
    assert.match(stderr, /PRECONDITION_FAILED/)
  })

  it('copies only its prefix, and compares all keys after the source loses its history', async (t) => {
    const [from, to] = await pair(t)
    await to.client.put('mine', 'stays')
    for (const key of ['a/1', 'a/2', 'a/3', 'b/1']) await from.client.put(key, key)
    const first = await mirror(from, to, '--prefix', 'a/')
    assert.equal(first.exitCode, 0, first.stderr)
    assert.deepEqual(await to.keys(), ['a/1', 'a/2', 'a/3', 'mine'])
    assert.equal(lastLine(first).copied, 3)

    await from.client.del('a/1')
    await from.client.put('a/2', 'changed')
    await to.client.put('mine', 'changed')
    await from.stop()
    await from.startAgain()
    const second = await mirror(from, to, '--prefix', 'a/')
    assert.equal(second.exitCode, 0, second.stderr)
    assert.match(second.stderr, /WATCH_COMPACTED/)
    assert.deepEqual([lastLine(second).copied, lastLine(second).differed], [2, 2])
    assert.deepEqual(await to.keys(), ['a/2', 'a/3', 'mine'])

    const whole = await mirror(from, to)
    assert.equal(whole.exitCode, 4)
    assert.match(whole.stderr, /--replace/)
    // The source's revisions are stale in the target.
    const revisions = await Promise.all(
      [from, to].map(async ({ client }) => (await client.getEntry('a/3'))?.revision ?? 0),
    )
    assert.ok((revisions[0] ?? 0) < 2 ** 40 && (revisions[1] ?? 0) > 2 ** 40, `${revisions}`)
  })

  it("waits out outages, and detects foreign writes even without the target's history", async (t) => {
    const [from, to] = await pair(t)
    await from.client.put('a', '1')
    const { ran, end } = following(from, to)
    await poll('it is there', WAIT_MS, async () => (await to.keys()).length === 1)
    for (const side of [from, to]) {
      for (let i = 0; i < 20; i++) await from.client.put('d', `${i}`)
      await side.stop()
      if (side === to) await from.client.put('b', '2')
      await delay(2_300)
      await side.startAgain()
      await from.client.put('c', side === to ? '4' : '3')
      await poll(
        'it goes on',
        WAIT_MS,
        async () => Buffer.from((await to.client.get('c')) ?? '').toString() === (side === to ? '4' : '3'),
      )
    }
    end()
    const { exitCode, stdout, stderr } = await ran
    assert.equal(exitCode, 130, stderr)
    assert.match(stdout, /"state":"source unreachable".*"reason":"no gateway answers/)
    assert.match(stdout, /"state":"target unreachable"/)
    assert.deepEqual(await to.keys(), ['a', 'b', 'c', 'd'])

    await to.stop()
    await to.startAgain()
    assert.equal((await mirror(from, to)).exitCode, 0, 'nobody else has written')
    await to.client.put('b', 'after the switch')
    await to.stop()
    await to.startAgain()
    const refused = await mirror(from, to)
    assert.equal(refused.exitCode, 4)
    assert.match(refused.stderr, /PRECONDITION_FAILED.* b /)
    assert.equal(Buffer.from((await to.client.get('b')) ?? '').toString(), 'after the switch')
  })

  it('stops at the first write to the target after the source is lost', async (t) => {
    const [from, to] = await pair(t)
    const { ran, end } = following(from, to)
    t.after(end)
    // The TTL makes the mirror poll the source. The mirror may take longer to start than the key lives.
    await poll('it is there', WAIT_MS, async () => {
      await from.client.put('session', 'x', { ttl: 6 })
      return (await to.keys()).length === 1
    })
    await from.stop()
    await delay(4_000)
    await to.client.put('order', 'after the switch')
    const { exitCode, stderr } = await ran
    assert.equal(exitCode, 4)
    assert.match(stderr, /PRECONDITION_FAILED.* order /)
    assert.equal(Buffer.from((await to.client.get('order')) ?? '').toString(), 'after the switch')
  })

  it('recognises the writes of a predecessor that was stopped at any point', async (t) => {
    const [from, to] = await pair(t)
    let written = 0
    let isOver = false
    const writing = (async () => {
      while (!isOver)
        await Promise.all(Array.from({ length: 5 }, () => from.client.put(`k${written++ % 50}`, `${written}`)))
    })()
    for (let round = 0; round < 8; round++) {
      const before = (await to.client.get('k0')) ?? new Uint8Array(0)
      const { ran, end } = following(from, to)
      await poll('it writes', WAIT_MS, async () => !Buffer.from((await to.client.get('k0')) ?? '').equals(before))
      await delay(round * 7)
      end()
      const { exitCode, stderr } = await ran
      assert.equal(exitCode, 130, `round ${round}: ${stderr}`)
    }
    isOver = true
    await writing
    assert.equal((await mirror(from, to)).exitCode, 0)
    const contents = await Promise.all(
      [from, to].map(async ({ client }) => await client.getMany(Array.from({ length: 50 }, (_, i) => `k${i}`))),
    )
    assert.deepEqual(contents[1], contents[0])
  })

  it('reports invalid arguments and unreachable clusters', async (t) => {
    const { base } = await startStore(t)
    const nobody = `http://127.0.0.1:${await freePort()}`
    for (const [words, exitCode, sentence] of [
      [['mirror', base], 2, /missing required argument 'to'/],
      [['mirror', 'ftp://x', base], 2, /<from> "ftp:\/\/x" is not supported/],
      [['mirror', base, ''], 2, /<to> is empty/],
      [['mirror', base, nobody], 5, /no gateway answers/],
      [['mirror', nobody, base], 5, /no gateway answers/],
      [['-e', base, 'mirror', base, nobody], 2, /INVALID_ARGUMENT: .*--endpoint/],
      [['mirror', base, base, '-o', 'csv'], 2, /INVALID_ARGUMENT: .*csv/],
      [['mirror', base, base], 2, /<from> and <to>/],
    ] as const) {
      const ran = await run(words)
      assert.deepEqual([ran.exitCode, ran.stdout], [exitCode, ''], ran.stderr)
      assert.match(ran.stderr, sentence)
    }
    assert.match(await (await fetch(`${base}/kv?prefix=flotilla/`)).text(), /"items":\[\]/)
  })
})

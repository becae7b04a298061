/** The safety rules of application state machines, on a cluster in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineMachine, type Tx } from '../../src/client/index.ts'
import { ANY_STORE, type FlotillaError } from '../../src/protocol/index.ts'
import { Channel } from '../../src/router/channel.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../support/cluster/test-cluster.ts'

type Script = (tx: Tx) => unknown
/** Runs a function as a command of the instance `a`. */
type Run = (script: Script, idempotencyKey?: string, prefixes?: string[]) => Promise<unknown>

const SHARD = 2
const REJECTED = { code: 'COMMAND_REJECTED', outcome: 'none' }

/** Starts a cluster whose machine runs functions of the test, identified by their position in a list. */
function scripted(name: string, body: (run: Run, cluster: TestCluster) => Promise<void>, stores = 3): void {
  const scripts: Script[] = [add]
  const machine = defineMachine({ name: 'script', apply: (tx, _key, position: number) => scripts[position]?.(tx) })
  test(name, () =>
    TestCluster.with({ stores, machines: () => [machine] }, async (cluster) => {
      const run: Run = async (script, idempotencyKey, prefixes = []) => {
        if (!scripts.includes(script)) scripts.push(script)
        const command = {
          machine: 'script',
          key: 'a',
          command: `${scripts.indexOf(script)}`,
          namespaceBytes: 0,
          prefixes,
        }
        return JSON.parse(await cluster.router.execute(command, { idempotencyKey }))
      }
      // Teaches the routers the leader and the cluster time.
      await run(() => null, 'warm-up')
      await body(run, cluster)
    }),
  )
}

async function add(tx: Tx): Promise<number> {
  const numbers = tx.json<number>()
  const sum = ((await numbers.get('a')) ?? 0) + 1
  numbers.put('a', sum)
  numbers.put('z', sum)
  return sum
}

function times<T>(count: number, make: (position: number) => T): T[] {
  return Array.from({ length: count }, (_, position) => make(position))
}

/** Returns a function that has its effect only in the first run of a command. */
function firstRunOnly(effect: () => Promise<unknown>): () => Promise<unknown> {
  let done: Promise<unknown> | undefined
  return () => (done ??= effect())
}

function codeOf({ code }: FlotillaError): string {
  return code
}

scripted('concurrent commands run in order and share one log entry', async (run, cluster) => {
  const leader = await cluster.leader(SHARD)
  const before = leader.appliedIndex
  assert.deepEqual(
    await Promise.all(times(50, () => run(add))),
    times(50, (i) => i + 1),
  )
  assert.equal(leader.appliedIndex - before, 1)
})

scripted('a concurrent plain write makes the group run again', async (run, { client }) => {
  const interfere = firstRunOnly(() => client.put('a', '100'))
  const results = [run(add), run((tx) => tx.json().get('a')), run(interfere)]
  assert.deepEqual((await Promise.all(results)).slice(0, 2), [101, 101])
  assert.deepEqual(await client.json().getMany(['a', 'z']), [101, 101])
})

scripted('a key inserted into a scanned range makes the group run again', async (run, { client }) => {
  const interfere = firstRunOnly(() => client.put('list/1', ''))
  const count = await run(async (tx) => {
    let found = 0
    for await (const _ of tx.scan({ prefix: 'list/' })) found++
    await interfere()
    return found
  })
  assert.equal(count, 1)
})

scripted('an error caused by inconsistent reads is never returned', async (run, { client }) => {
  const interfere = firstRunOnly(() => client.transact(add))
  const compare: Script = async (tx) => {
    const first = await tx.json().get('a')
    await interfere()
    assert.equal(await tx.json().get('z'), first)
    return first
  }
  assert.equal(await run(compare), 1)
})

scripted('a command sees every write that was acknowledged before it was sent', async (run, { client }) => {
  let later: Promise<unknown> | undefined
  await run(async (tx) => {
    await tx.get('a')
    await client.put('a', '7')
    later = run((own) => own.json().get('a'))
    await delay(3)
  })
  assert.equal(await later, 7)
})

scripted('a command that throws is rolled back, and its group commits', async (run, { client }) => {
  const fail: Script = async (tx) => {
    await add(tx)
    tx.put('trace', '1')
    tx.del('z')
    throw new Error('sold out')
  }
  const rejected = (): Promise<void> => assert.rejects(run(fail), { ...REJECTED, message: 'sold out' })
  assert.deepEqual(await Promise.all([run(add), rejected(), run(add), rejected()]), [1, undefined, 2, undefined])
  await assert.rejects(
    run(async (tx) => BigInt(await add(tx))),
    REJECTED,
  )
  await assert.rejects(
    run(async (tx) => 'x'.repeat(1e6 + (await add(tx)))),
    REJECTED,
  )
  await assert.rejects(
    run(() => Promise.reject(Object.create(null))),
    REJECTED,
  )
  assert.deepEqual(await client.json().getMany(['a', 'z', 'trace']), [2, 2, undefined])
})

scripted('a command that hangs is rolled back at its time limit', async (run) => {
  const hang: Script = async (tx) => {
    await add(tx)
    await new Promise(() => {})
  }
  assert.deepEqual(await Promise.all([run(add), run(hang).catch(codeOf), run(add)]), [1, 'COMMAND_REJECTED', 2])
})

scripted('the transaction of an ended command rejects all use', async (run, { client }) => {
  let leaked: Tx | undefined
  const leak: Script = (tx) => {
    leaked = tx
  }
  const use: Script = async () => {
    assert.throws(() => leaked?.put('late', '1'), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(async () => await leaked?.get('a'), { code: 'INVALID_ARGUMENT' })
  }
  await Promise.all([run(leak), run(use)])
  assert.equal(await client.get('late'), undefined)
})

scripted('duplicates within one group share one evaluation', async (run) => {
  let evaluations = 0
  const count: Script = () => ++evaluations
  assert.deepEqual(await Promise.all(times(3, () => run(count, 'same'))), [1, 1, 1])
  assert.equal(evaluations, 1)
})

scripted('an idempotency key applies a command once, also within one group and after a split', async (run, cluster) => {
  const other: Script = () => 'other'
  const group = [run(add, 'one'), run(add, 'one'), run(other, 'one').catch(codeOf), run(add, 'two')]
  assert.deepEqual(await Promise.all(group), [1, 1, 'IDEMPOTENCY_KEY_REUSED', 2])
  await cluster.split(SHARD, 'a', 'm')
  await cluster.settle(3)
  for (const store of ['s1', 's2', 's3']) await cluster.restart(store)
  assert.deepEqual(
    await Promise.all([run(add, 'three'), run(add, 'one'), run(add)]).then((all) => all.sort()),
    [1, 3, 4],
  )
  await assert.rejects(run(other, 'two'), { code: 'IDEMPOTENCY_KEY_REUSED' })
  await assert.rejects(run(add, 'two', ['a', 'z']), { code: 'IDEMPOTENCY_KEY_REUSED' })
  assert.deepEqual(await cluster.client.json().getMany(['a', 'z']), [4, 4])
  assert.equal(await cluster.client.count(), 2, 'receipts are not user keys')
})

scripted(
  'a retry receives the stored outcome, even if the command would now end differently',
  async (run, { client }) => {
    const lastOne: Script = async (tx) => assert.equal(await add(tx), 1)
    assert.equal(await run(lastOne, 'winner'), null)
    await assert.rejects(run(lastOne, 'loser'), REJECTED)
    assert.equal(await run(lastOne, 'winner'), null)
    await client.del('a')
    await assert.rejects(run(lastOne, 'loser'), REJECTED)
  },
)

scripted(
  'receipts expire, and an attempt that is older than they are has no effect',
  async (run, cluster) => {
    const once = { key: 'delayed', fingerprint: 1, askedMs: Math.floor(cluster.store('s1').time.high() ?? 0) }
    const command = { machine: 'script', key: 'a', command: '0', namespaceBytes: 0, prefixes: [] }
    const send = async (): Promise<string> => {
      const reply = await cluster.ask('s1', {
        kind: 'execute',
        shard: ANY_STORE,
        rangeEpoch: 0,
        timeoutMs: 5000,
        once,
        ...command,
      })
      return reply.kind === 'execute' ? reply.outcome.kind : reply.kind
    }
    assert.equal(await send(), 'result')
    await delay(12 * 60_000)
    assert.equal(await send(), 'late')
    assert.equal(await run(add, 'delayed'), 2)
  },
  1,
)

scripted("a token's prefixes apply to every access, even if the machine catches the error", async (run, { client }) => {
  const accesses: Script[] = [
    (tx) => tx.get('z'),
    (tx) => tx.getMany(['a', 'z']),
    (tx) => tx.put('z', '1'),
    (tx) => tx.del('z'),
    (tx) => tx.increment('z'),
    (tx) => tx.scan({ start: 'a' }).next(),
    (tx) => tx.scan({ end: 'b' }).next(),
  ]
  for (const access of accesses) {
    const hide: Script = async (tx) => {
      tx.put('a/1', '1')
      await Promise.resolve(tx)
        .then(access)
        .catch(() => {})
    }
    await assert.rejects(run(hide, undefined, ['a']), { code: 'PERMISSION_DENIED', outcome: 'none' })
  }
  assert.equal(await client.count(), 0)
  assert.deepEqual(await run((tx) => tx.scan({ prefix: 'a/' }).next(), undefined, ['a']), { done: true })
})

scripted('a group ends before a transaction limit, and only an oversized command fails', async (run, { client }) => {
  const write =
    (name: number, count: number, pad = ''): Script =>
    (tx) =>
      void times(count, (i) => tx.put(`${name}/${i}${pad}`, ''))
  const sizes = [600, 600, 1001, 600]
  const results = await Promise.all(sizes.map((size, i) => run(write(i, size), `w${i}`).catch(codeOf)))
  assert.deepEqual(results, [null, null, 'BATCH_TOO_LARGE', null])
  assert.equal(await client.count(), 1800)
  await Promise.all(times(250, (i) => run((tx) => tx.scan({ prefix: `none/${i}` }).next())))
  // This one exceeds the size limit only together with its read set, which the commit detects.
  const heavy: Script = async (tx) => {
    await tx.getMany(times(600, (i) => `${i}${'r'.repeat(4000)}`))
    write(9, 600, 'w'.repeat(4000))(tx)
  }
  assert.deepEqual(await Promise.all([run(add), run(heavy).catch(codeOf), run(add)]), [1, 'BATCH_TOO_LARGE', 2])
})

scripted('a failed increment rejects only its own command', async (run, { client }) => {
  const take: Script = (tx) => tx.increment('seats', 1, { max: 2 })
  const results = await Promise.all([...times(3, () => run(take).catch(codeOf)), run(add)])
  assert.deepEqual(results, [null, null, 'COMMAND_REJECTED', 1])
  assert.equal(await client.json().get('seats'), 2)
})

scripted('a command can increment a key 1,200 times, and its rejection names the key', async (run, { client }) => {
  const take: Script = (tx) => void times(1_200, () => tx.namespace('hall/').increment('seats', 1, { max: 3_000 }))
  const results = await Promise.all(times(3, () => run(take).catch(({ code, details }) => ({ code, details }))))
  assert.deepEqual(results, [null, null, { code: 'COMMAND_REJECTED', details: { key: 'seats', namespace: 'hall/' } }])
  assert.equal(await client.json().get('hall/seats'), 2_400)
})

scripted('commands take effect once through leader crashes and a split inside the instance', async (run, cluster) => {
  const results: unknown[] = []
  let isOver = false
  const callers = times(20, async (caller) => {
    for (let i = 0; !isOver; i++) {
      results.push(await poll('the command succeeds', WAIT_MS, () => run(add, `${caller}-${i}`)))
      await delay(cluster.random.below(60))
    }
  })
  for (let round = 0; round < 4; round++) {
    await delay(400)
    if (round === 1) await cluster.split(SHARD, 'm')
    await cluster.restart(await cluster.leaderStore(SHARD))
  }
  isOver = true
  await Promise.all(callers)
  assert.deepEqual(new Set(results), new Set(times(results.length, (i) => i + 1)))
  assert.deepEqual(await cluster.client.json().getMany(['a', 'z']), [results.length, results.length])
})

test('any store with the machine evaluates its commands if the leader lacks it', async () => {
  const machines = (store: string) =>
    store < 's4' ? [] : [defineMachine({ name: 'where', apply: async (tx) => [store, await add(tx)] })]
  await TestCluster.with({ stores: 5, machines }, async (cluster) => {
    const execute = (idempotencyKey: string) =>
      cluster.client.execute<null, [string, number]>('where', 'a', null, { idempotencyKey })
    const [first] = await execute('1')
    assert.deepEqual(await execute('2'), [first, 2])
    await assert.rejects(cluster.client.execute('missing', 'a', null), { code: 'MACHINE_NOT_FOUND', retryable: false })
    cluster.crash(first)
    const second = first === 's4' ? 's5' : 's4'
    assert.deepEqual(
      [await execute('2'), await execute('3')],
      [
        [first, 2],
        [second, 3],
      ],
    )
    cluster.crash(second)
    await delay(100)
    await assert.rejects(execute('4'), { code: 'MACHINE_NOT_FOUND', retryable: true })
  })
})

test('a failed map refresh does not hide a store that has joined with the machine', async (t) => {
  const machines = (store: string) => (store === 's4' ? [defineMachine({ name: 'where', apply: () => store })] : [])
  await TestCluster.with({ stores: 4, late: ['s4'], machines }, async (cluster) => {
    await cluster.client.put('a', 'caches a map without s4')
    await cluster.start('s4')
    await delay(5_000)
    const { request } = Channel.prototype
    let failures = 0
    t.mock.method(Channel.prototype, 'request', function (this: Channel, ...call: Parameters<Channel['request']>) {
      const [, sent, , done] = call
      // Probes of silent stores are map requests too, but ask for no map.
      const isRefresh = sent.kind === 'map' && sent.since < 0xffff_ffff && this.localId === undefined
      if (isRefresh && failures++ === 0) setImmediate(done, 'no-answer')
      else request.apply(this, call)
    })
    assert.equal(await cluster.client.execute('where', 'a', null), 's4')
    assert.ok(failures > 0, 'the map was refreshed')
  })
})

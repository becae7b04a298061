/** The event history and file output: retention, ordering, restarts and torn writes. */
import assert from 'node:assert/strict'
import { appendFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { type Event, EventHistory, fileOutput } from '../../../src/observe/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const START_MS = Date.parse('2026-01-31T12:00:00Z')

function folder(t: TestContext): string {
  const dir = temporaryDirectory(t)
  return dir
}

function event(count: number, more: Partial<Event> = {}): Event {
  const ts = new Date(START_MS + count * 1000).toISOString()
  return {
    id: `x-${count}`,
    ts,
    level: 'info',
    type: 'election_won',
    store: 's1',
    group: 2 + (count % 3),
    data: {},
    ...more,
  }
}

const open = (options: Partial<Parameters<typeof EventHistory.open>[0]>, nowMs = START_MS + 3_600_000) =>
  EventHistory.open({ directory: undefined, wallMs: () => nowMs, ...options })

const ids = (events: readonly Event[]): string[] => events.map(({ id }) => id)

test('queries are filtered, limited and newest first, also after a restart', async (t) => {
  const directory = path.join(folder(t), 'events')
  const first = await open({ directory })
  await first.write([event(1), event(2), event(3, { type: 'leader_changed', peer: 's2', level: 'warn' })])
  await first.close()
  const history = await open({ directory })
  await history.write([event(4), event(5)])
  assert.deepEqual(ids(await history.query({}, 10)), ['x-5', 'x-4', 'x-3', 'x-2', 'x-1'])
  assert.deepEqual(ids(await history.query({}, 2)), ['x-5', 'x-4'])
  assert.deepEqual(ids(await history.query({ types: ['leader_changed'] }, 10)), ['x-3'])
  assert.deepEqual(ids(await history.query({ level: 'warn' }, 10)), ['x-3'])
  assert.deepEqual(ids(await history.query({ peer: 's2' }, 10)), ['x-3'])
  assert.deepEqual(ids(await history.query({ group: 3 }, 10)), ['x-4', 'x-1'])
  assert.deepEqual(ids(await history.query({ sinceMs: START_MS + 4000 }, 10)), ['x-5', 'x-4'])
  assert.deepEqual((await history.query({}, 1))[0], event(5))
})

test('deletes old segments to keep the size limit across restarts', async (t) => {
  const directory = folder(t)
  const options = { directory, segmentBytes: 400, segmentsMax: 3 }
  let history = await open(options)
  for (let count = 1; count <= 40; count++) {
    await history.write([event(count)])
    if (count % 7 === 0) history = await open(options)
  }
  assert.ok(readdirSync(directory).length <= 3)
  const kept = await history.query({}, 1000)
  assert.ok(kept.length >= 6 && kept.length < 40, `${kept.length}`)
  assert.deepEqual(
    ids(kept),
    Array.from(kept, (_, i) => `x-${40 - i}`),
  )
})

test('truncates a torn line on open, and skips corrupt lines', async (t) => {
  const directory = folder(t)
  const history = await open({ directory })
  await history.write([event(1), event(2)])
  const [name = ''] = readdirSync(directory)
  const file = path.join(directory, name)
  appendFileSync(file, '{"id":"x-3","ts":"2026')
  const again = await open({ directory })
  await again.write([event(4)])
  assert.deepEqual(ids(await again.query({}, 10)), ['x-4', 'x-2', 'x-1'])
  writeFileSync(file, readFileSync(file, 'utf8').replace('"x-2"', '"x-2'))
  assert.deepEqual(ids(await again.query({}, 10)), ['x-4', 'x-1'])
  writeFileSync(file, 'null\n[]\n17\n{"type":1}\n')
  assert.deepEqual(await again.query({}, 10), [])
})

test('recreates a deleted directory and reports the failed write', async (t) => {
  const directory = path.join(folder(t), 'events')
  const history = await open({ directory })
  await history.write([event(1)])
  rmSync(directory, { recursive: true })
  await assert.rejects(async () => history.write([event(2)]), { code: 'ENOENT' })
  await history.write([event(3)])
  assert.deepEqual(ids(await history.query({}, 10)), ['x-3'])
})

test('keeps the newest events in memory without a directory', async () => {
  const history = await open({ memoryMax: 3 })
  for (let count = 1; count <= 5; count++) await history.write([event(count)])
  assert.deepEqual(ids(await history.query({}, 10)), ['x-5', 'x-4', 'x-3'])
  assert.deepEqual(ids(await history.query({}, 1)), ['x-5'])
})

/** Event timestamps in minutes, in append order. The query asks for the last ten minutes at minute 600. */
const CLOCKS: readonly {
  readonly what: string
  readonly times: readonly number[]
  readonly since: readonly number[]
}[] = [
  { what: 'was right', times: [560, 580, 595, 598], since: [595, 598] },
  {
    what: 'was set back and corrected, and nothing happened since',
    times: [560, 595, 480, 481],
    since: [595, 480, 481],
  },
  { what: 'was set back and corrected', times: [560, 595, 480, 481, 599], since: [595, 480, 481, 599] },
  { what: 'is an hour slow, and everything is older', times: [560, 580, 500], since: [] },
  { what: 'was ahead and corrected, and nothing happened since', times: [560, 700, 701], since: [700, 701] },
  { what: 'was ahead and corrected', times: [560, 700, 701, 599], since: [700, 701, 599] },
  { what: 'was ahead long ago', times: [480, 900, 481, 482, 560, 598], since: [598] },
]

for (const { what, times, since } of CLOCKS) {
  test(`a time query uses append order when the clock ${what}`, async (t) => {
    const minute = (at: number): string => new Date(START_MS + at * 60_000).toISOString()
    const nowMs = START_MS + 600 * 60_000
    const events = times.map((at) => event(at, { ts: minute(at) }))
    const filter = { sinceMs: nowMs - 10 * 60_000 }
    const expected = since.map((at) => `x-${at}`).reverse()
    const remembered = await open({}, nowMs)
    await remembered.write(events)
    assert.deepEqual(ids(await remembered.query(filter, 10)), expected, 'in memory')
    // One, two and all events per segment.
    for (const segmentBytes of [1, 300, 1e6]) {
      const directory = path.join(folder(t), 'events')
      const history = await open({ directory, segmentBytes }, nowMs)
      for (const each of events) await history.write([each])
      for (const look of ['first', 'second'])
        assert.deepEqual(ids(await history.query(filter, 10)), expected, `${look} look, segments of ${segmentBytes} B`)
      assert.deepEqual(ids(await history.query(filter, 1)), expected.slice(0, 1))
    }
  })
}

test('supplies empty data for stored events that lack it', async (t) => {
  const directory = folder(t)
  const { data: _data, ...older } = event(1)
  writeFileSync(path.join(directory, '000000000001.jsonl'), `${JSON.stringify(older)}\n`)
  assert.deepEqual(await (await open({ directory })).query({}, 10), [event(1)])
})

test('the file output rotates and keeps a limited number of files', async (t) => {
  const file = path.join(folder(t), 'logs', 'events.jsonl')
  const openFile = () => fileOutput({ path: file, bytesMax: 300, keep: 2 })
  let output = openFile()

  for (let count = 1; count <= 12; count++) {
    await output.write([event(count)])
    if (count === 5) output = openFile()
  }
  assert.deepEqual(readdirSync(path.dirname(file)).sort(), ['events.jsonl', 'events.jsonl.1', 'events.jsonl.2'])
  const lines = ['events.jsonl.2', 'events.jsonl.1', 'events.jsonl'].flatMap((name) =>
    readFileSync(path.join(path.dirname(file), name), 'utf8')
      .trim()
      .split('\n'),
  )
  const counts = lines.map((line) => Number((JSON.parse(line) as Event).id.slice(2)))
  assert.deepEqual(
    counts,
    Array.from(counts, (_, i) => 12 - counts.length + 1 + i),
  )
})

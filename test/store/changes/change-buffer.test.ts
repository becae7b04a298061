/**
 * Checks the change history against a model with unlimited retention. Across splits, merges, restarts and eviction, a
 * reader receives exactly the changes after its position or learns that they were compacted.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  type Change,
  commonSpan,
  decodeChanges,
  type KeySpan,
  type Positions,
  positionAt,
  raiseWithin,
} from '../../../src/protocol/index.ts'
import { ChangeBuffer, type ChangeQuery } from '../../../src/store/changes/change-buffer.ts'
import { ChangeHistory } from '../../../src/store/changes/change-history.ts'
import { scaled } from '../../support/scale.ts'

const ALL: KeySpan = { start: '', end: undefined }
const EVERYTHING = { spans: [ALL], bytesMax: 1 << 20, withPrevious: false }

function changeOf(key: string, revision: number, bytes = 10): Change {
  return { key, revision, value: Buffer.alloc(bytes, revision), isExpired: false, previous: undefined }
}

/** Reads all pages. */
function readAll(buffer: ChangeBuffer, question: ChangeQuery, present: number): { seen: Change[]; after: Positions } {
  const seen: Change[] = []
  let { after } = question
  for (;;) {
    assert.ok(buffer.reaches({ ...question, after }))
    const answer = buffer.read({ ...question, after }, present)
    for (const section of answer.sections) {
      seen.push(...(decodeChanges(section.changes) ?? assert.fail('damaged changes')))
      after = raiseWithin(after, section, section.revision, undefined)
    }
    if (!answer.more) return { seen, after }
  }
}

test('a position at the floor is served, one below it is not', () => {
  const buffer = new ChangeBuffer(new ChangeHistory(1 << 20), ALL, 7)
  buffer.add(changeOf('a', 8), true)
  const from = (revision: number) => ({ ...EVERYTHING, after: [{ start: '', revision }] })
  assert.deepEqual(
    [6, 7, 8].map((revision) => buffer.reaches(from(revision))),
    [false, true, true],
  )
  assert.deepEqual(
    readAll(buffer, from(7), 8).seen.map(({ revision }) => revision),
    [8],
  )
  assert.deepEqual(readAll(buffer, from(8), 8).seen, [])
})

test('a merged shard keeps both histories, each with its own floor', () => {
  const history = new ChangeHistory(1 << 20)
  const left = new ChangeBuffer(history, { start: '', end: 'm' }, 900)
  const right = new ChangeBuffer(history, { start: 'm', end: undefined }, 10)
  left.add(changeOf('a', 901), true)
  right.add(changeOf('x', 11), true)
  left.join(right)
  left.add(changeOf('a', 902), true)
  const at = (one: number, other: number): Positions => [
    { start: '', revision: one },
    { start: 'm', revision: other },
  ]
  const reaches = (after: Positions): boolean => left.reaches({ ...EVERYTHING, after })
  assert.deepEqual([at(900, 10), at(899, 10), at(900, 9)].map(reaches), [true, false, false])
  const { seen, after } = readAll(left, { ...EVERYTHING, after: at(900, 10) }, 902)
  assert.deepEqual(
    seen.map(({ key, revision }) => `${key}${revision}`),
    ['a901', 'x11', 'a902'],
  )
  assert.deepEqual(after, [{ start: '', revision: 902 }])
  assert.deepEqual(readAll(left, { ...EVERYTHING, after: at(901, 10) }, 902).seen.length, 2)
})

test('previous values have a separate floor', () => {
  const buffer = new ChangeBuffer(new ChangeHistory(1 << 20), ALL, 0)
  const reaches = (revision: number): boolean =>
    buffer.reaches({ ...EVERYTHING, withPrevious: true, after: [{ start: '', revision }] })
  buffer.add(changeOf('a', 1), true)
  assert.equal(reaches(1), false)
  buffer.keepPrevious(1)
  buffer.add({ ...changeOf('a', 2), previous: Buffer.from('before') }, true)
  assert.deepEqual([reaches(0), reaches(1)], [false, true])
  // The previous value of this change was not read.
  buffer.add(changeOf('a', 3), false)
  assert.deepEqual([reaches(2), reaches(3)], [false, true])
  buffer.forgetPrevious()
  assert.equal(reaches(3), false)
})

test('the oldest block is not evicted while it receives new changes', () => {
  const history = new ChangeHistory(256 * 1024)
  const quiet = new ChangeBuffer(history, ALL, 0)
  const busy = new ChangeBuffer(history, ALL, 0)
  quiet.add(changeOf('q', 1), true)
  for (let revision = 1; revision <= 400; revision++) {
    busy.add(changeOf('b', revision, 1000), true)
    if (revision % 100 === 0) quiet.add(changeOf('q', 1 + revision), true)
  }
  assert.ok(history.bytes <= 256 * 1024 && history.dropped > 0)
  assert.ok(quiet.reaches({ ...EVERYTHING, after: [{ start: '', revision: 301 }] }))
  assert.ok(!busy.reaches({ ...EVERYTHING, after: [{ start: '', revision: 0 }] }))
  quiet.close()
  busy.close()
  assert.equal(history.bytes, 0)
})

test('the cost of an up-to-date read does not depend on the history length', (t) => {
  const history = new ChangeHistory(64 << 20)
  const open = history.open.bind(history)
  let accesses = 0
  const get = (block: object, name: string | symbol): unknown => {
    accesses++
    const value = Reflect.get(block, name)
    return typeof value === 'function' ? value.bind(block) : value
  }
  const openCounted: typeof open = (...sizes) => new Proxy<ReturnType<typeof open>>(open(...sizes), { get })
  const opened = t.mock.method(history, 'open', openCounted).mock
  const buffer = new ChangeBuffer(history, ALL, 0)
  const accessesOfRead = (blocks: number): number => {
    while (opened.callCount() < blocks) buffer.add(changeOf('a', buffer.revision + 1, 1_000), true)
    const { revision } = buffer
    accesses = 0
    buffer.read({ ...EVERYTHING, after: [{ start: '', revision }] }, revision)
    return accesses
  }
  assert.deepEqual([1, 20].map(accessesOfRead), [1, 1])
})

const KEY_C: KeySpan = { start: 'c', end: 'c\0' }

function queryOf(span: KeySpan, revision: number, withPrevious = false): ChangeQuery {
  return { ...EVERYTHING, spans: [span], withPrevious, after: [{ start: '', revision }] }
}

/** Appends changes of the key `z` until all earlier ones are evicted from a history of 12,000 bytes. */
function evict(buffer: ChangeBuffer): void {
  for (let i = 0; i < 8; i++) buffer.add(changeOf('z', buffer.revision + 1, 5_000), true)
}

test('the floor of a tracked span rises only with its own changes, until it lapses', () => {
  const buffer = new ChangeBuffer(new ChangeHistory(12_000), ALL, 0)
  const reached = (span: KeySpan): boolean[] => [0, 1].map((revision) => buffer.reaches(queryOf(span, revision)))
  const tracked = [KEY_C, { start: 'd', end: 'f' }, { start: 'e', end: 'h' }]
  buffer.track({ ...queryOf(ALL, 0), spans: tracked }, 0, { freeBytes: 1 << 20 })
  buffer.track(queryOf({ start: 'm', end: 'n' }, 0), 0, { freeBytes: 100 })
  buffer.add(changeOf('c', 1), true)
  evict(buffer)
  assert.deepEqual(reached(KEY_C), [false, true])
  assert.deepEqual(reached({ start: 'd', end: 'h' }), [true, true])
  assert.deepEqual(reached({ start: 'd', end: 'i' }), [false, false])
  assert.deepEqual(reached({ start: 'm', end: 'n' }), [false, false])
  buffer.track(queryOf(KEY_C, 0), 20, { freeBytes: 0 })
  assert.ok(buffer.expireTracking(10) > 0)
  assert.deepEqual([reached(KEY_C)[1], reached({ start: 'd', end: 'f' })[1]], [true, false])
})

test('an unknown previous value of another key does not reject a tracked span', () => {
  const buffer = new ChangeBuffer(new ChangeHistory(1 << 20), ALL, 0)
  buffer.keepPrevious(0)
  buffer.track(queryOf(KEY_C, 0, true), 0, { freeBytes: 1 << 20 })
  buffer.add(changeOf('z', 1), false)
  assert.equal(buffer.reaches(queryOf(KEY_C, 0, true)), true)
  buffer.add(changeOf('c', 2), false)
  assert.equal(buffer.reaches(queryOf(KEY_C, 1, true)), false)
})

test('none of many overlapping spans survives the loss of a key that they share', () => {
  const buffer = new ChangeBuffer(new ChangeHistory(12_000), ALL, 0)
  const spans = Array.from({ length: 200 }, (_, i) => ({ start: `b${i}`, end: 'd' }))
  buffer.track({ ...queryOf(ALL, 0), spans }, 0, { freeBytes: 1 << 20 })
  buffer.add(changeOf('c', 1), true)
  evict(buffer)
  assert.ok(spans.every((span) => !buffer.reaches(queryOf(span, 0))))
})

/** A model shard with its buffer, range and revision counter. */
interface Part {
  readonly buffer: ChangeBuffer
  readonly span: KeySpan
  revision: number
}

const KEYS = 'abcdefgh'.split('')
const SPANS = KEYS.flatMap((start, i) => [`${start}\0`, KEYS[i + 2]].map((end): KeySpan => ({ start, end })))
const step = fc.oneof(
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('write' as const), key: fc.constantFrom(...KEYS) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('split' as const), key: fc.constantFrom(...KEYS) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('merge' as const), at: fc.nat(7) }) },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('read' as const), bytesMax: fc.constantFrom(1, 900, 1 << 20) }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('track' as const), span: fc.constantFrom(...SPANS) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('restart' as const), at: fc.nat(7) }) },
)

test('across splits and merges, a reader sees each change exactly once or is told of compaction', async () => {
  let served = 0
  let refused = 0
  let servedByTracking = 0
  await fc.assert(
    fc.property(
      fc.array(step, { minLength: 30, maxLength: 200 }),
      fc.constantFrom(12_000, 1 << 20),
      (steps, bytesMax) => {
        const history = new ChangeHistory(bytesMax)
        let parts: Part[] = [{ buffer: new ChangeBuffer(history, ALL, 0), span: ALL, revision: 0 }]
        const written = new Map<string, number[]>(KEYS.map((key) => [key, []]))
        let after: Positions = [{ start: '', revision: 0 }]
        const seen = new Map<string, number[]>(KEYS.map((key) => [key, []]))
        const partOf = (key: string): number => parts.findLastIndex(({ span }) => span.start <= key)
        const read = (bytesMax: number): void => {
          for (const { buffer, span, revision } of parts) {
            const question = { after, spans: [span], bytesMax, withPrevious: false }
            if (!buffer.reaches(question)) {
              refused++
              // The reader's position was compacted, so it restarts from the current revision.
              for (const key of KEYS.filter((key) => key >= span.start && (span.end === undefined || key < span.end)))
                seen.set(key, [...(written.get(key) ?? [])])
              after = raiseWithin(after, span, revision, undefined)
              continue
            }
            const all = readAll(buffer, question, revision)
            after = all.after
            for (const change of all.seen) seen.get(change.key)?.push(change.revision)
            for (const key of KEYS.filter((key) => key >= span.start && (span.end === undefined || key < span.end)))
              assert.equal(positionAt(after, key) >= revision, true)
            served++
          }
          assert.deepEqual(seen, written)
        }
        /** A reader of any span is served completely from the lowest position at which it is served at all. */
        const readSpans = (): void => {
          for (const { buffer, span: range, revision: present } of parts)
            for (const span of SPANS.flatMap((each) => commonSpan(each, range) ?? [])) {
              let revision = 0
              while (revision < present && !buffer.reaches(queryOf(span, revision))) revision++
              if (!buffer.reaches(queryOf(range, revision))) servedByTracking++
              const changes = readAll(buffer, queryOf(span, revision), present).seen
              for (const key of KEYS.filter((key) => commonSpan({ start: key, end: `${key}\0` }, span)))
                assert.deepEqual(
                  changes.flatMap((change) => (change.key === key ? change.revision : [])),
                  written.get(key)?.filter((each) => each > revision),
                )
            }
        }
        for (const each of steps) {
          if (each.kind === 'write') {
            const part = parts[partOf(each.key)] as Part
            part.buffer.add(changeOf(each.key, ++part.revision, 300), true)
            written.get(each.key)?.push(part.revision)
          } else if (each.kind === 'split') {
            const place = partOf(each.key)
            const { buffer, span, revision } = parts[place] as Part
            if (span.start === each.key) continue
            const right = { start: each.key, end: span.end }
            const left = { start: span.start, end: each.key }
            const split = { buffer: buffer.splitOff(right), span: right, revision }
            buffer.shrink(left)
            parts = parts.toSpliced(place, 1, { buffer, span: left, revision }, split)
          } else if (each.kind === 'merge') {
            const [left, right] = [parts[each.at], parts[each.at + 1]]
            if (left === undefined || right === undefined) continue
            left.buffer.join(right.buffer)
            const span = { start: left.span.start, end: right.span.end }
            const revision = Math.max(left.revision, right.revision)
            parts = parts.toSpliced(each.at, 2, { buffer: left.buffer, span, revision })
          } else if (each.kind === 'restart') {
            const part = parts[each.at]
            part?.buffer.reset(part.span, part.revision)
          } else if (each.kind === 'track') {
            for (const { buffer } of parts) buffer.track(queryOf(each.span, 0), 0, { freeBytes: 1 << 20 })
          } else read(each.bytesMax)
        }
        readSpans()
        read(1 << 20)
        for (const { buffer } of parts) buffer.close()
        assert.equal(history.bytes, 0)
      },
    ),
    { numRuns: scaled(100) },
  )
  assert.ok(served > 100 && refused > 10, `${served} queries were served, ${refused} rejected`)
  assert.ok(servedByTracking > 0, 'no reader depended on a tracked span')
})

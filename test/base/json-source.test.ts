import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JsonScanner, jsonElements, jsonMember, jsonMembers, parseExactJson } from '../../src/base/index.ts'

const VALUES = [
  '19.90',
  '-1e+3',
  'null',
  '""',
  String.raw`"\\"`,
  String.raw`"}\",{"`,
  '[ 1, [ "]" ] ]',
  '{ "value" :\n{} }',
]

test('members keep their text, whatever surrounds them', () => {
  for (const gap of ['', ' \r\n\t']) {
    const members = VALUES.map((text, i) => ['', `"k\\"${i}"`, ':', text, ''].join(gap))
    const object = `${gap}{${members.join(',')}}${gap}`
    const found = [...jsonMembers(object)]
    assert.deepEqual(
      found.map(({ name, text }) => [name, text]),
      VALUES.map((text, i) => [`k"${i}`, text]),
    )
    for (const { text, start } of found) assert(object.startsWith(text, start))
    for (let end = 0; end < object.length; end++) assert.doesNotThrow(() => [...jsonMembers(object.slice(0, end))])
  }
})

test('so do elements', () => {
  for (const gap of ['', ' \r\n\t']) {
    const array = ['', '[', VALUES.join(`${gap},${gap}`), ']', ''].join(gap)
    const found = [...jsonElements(array)]
    assert.deepEqual(
      found.map(({ text }) => text),
      VALUES,
    )
    for (const { text, start } of found) assert(array.startsWith(text, start))
    assert.deepEqual([...jsonElements(`[${gap}]`)], [])
  }
})

test('a member is found as JSON.parse finds it', () => {
  assert.equal(jsonMember(String.raw`{"a":1,"\u0061":2,"b":{"a":3}}`, 'a')?.text, '2')
  for (const text of ['{}', '["a",{"a":1}]', '"a"', '']) assert.equal(jsonMember(text, 'a'), undefined)
})

test('the scanner finds the same end wherever the text is cut', () => {
  const value = `[${VALUES.join()}]`
  for (let cut = 1; cut < value.length; cut++) {
    const scanner = new JsonScanner()
    assert.equal(scanner.endIn(value.slice(0, cut), 0), undefined)
    assert.equal(scanner.endIn(`${value.slice(cut)},{}`, 0), value.length - cut)
  }
})

test('only integers beyond 2^53 become bigints', () => {
  assert.equal(parseExactJson('-9007199254740993'), -9007199254740993n)
  assert.deepEqual(parseExactJson('{"a":9007199254740991,"b":9007199254740993,"c":1.5,"d":"9007199254740993"}'), {
    a: 9007199254740991,
    b: 9007199254740993n,
    c: 1.5,
    d: '9007199254740993',
  })
})

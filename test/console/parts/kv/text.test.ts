/** The Data page shows and edits text without changing it: JSON tokens, line breaks, hidden characters and long values. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { h } from '../../../../src/console/dom/node.ts'
import { ExactText } from '../../../../src/console/parts/kv/exact-text.ts'
import { indented, sourcesOf } from '../../../../src/console/parts/kv/json-text.ts'
import { keyText, utf8Bytes } from '../../../../src/console/parts/kv/keys.ts'
import { bestForm, formed, marked, previewOf } from '../../../../src/console/parts/kv/value-text.ts'

test('indenting JSON keeps every token', async () => {
  const stored = ' {"b":1234567890123456789,"2":19.90,"b":[1E3,-0,{ },[]],"s":"\\u00e9\\/ ,:{\\"\\\\"}\r\n'
  assert.equal(
    indented(stored, 1000),
    '{\n  "b": 1234567890123456789,\n  "2": 19.90,\n  "b": [\n    1E3,\n    -0,\n    {},\n    []\n  ],\n' +
      '  "s": "\\u00e9\\/ ,:{\\"\\\\"\n}',
  )
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      assert.equal(indented(JSON.stringify(value, null, '\t'), 1e9), JSON.stringify(value, null, 2))
    }),
  )
})

test('the members of JSON are cut out as they are written', async () => {
  const members = sourcesOf('{ "a:" : [1.0, {"b":2}] ,"c":"},","d":{}}')
  assert.deepEqual(Object.fromEntries(members), { 'a:': '[1.0, {"b":2}]', c: '"},"', d: '{}' })
  await fc.assert(
    fc.property(fc.array(fc.json()), (elements) => {
      assert.deepEqual([...sourcesOf(`[ ${elements.join(' ,')} ]`).values()], elements)
    }),
  )
})

test('a long value shows its beginning in its own form', () => {
  const json = utf8Bytes(JSON.stringify(Array.from({ length: 20_000 }, (_, id) => ({ id }))))
  assert.equal(bestForm(json), 'json')
  assert.ok(formed(json, 'json')?.text.startsWith('[\n  {\n    "id": 0\n'))
  assert.equal(formed(json, 'json')?.isWhole, false)
  assert.deepEqual(formed(utf8Bytes(`a${'🚢'.repeat(50_000)}`), 'text'), {
    text: `a${'🚢'.repeat(32_767)}`,
    isWhole: false,
  })
  assert.equal(previewOf(`a${'🚢'.repeat(200)}`), `a${'🚢'.repeat(99)}…`)
  // Indenting all of it would take gigabytes.
  assert.equal(formed(utf8Bytes('['.repeat(100_000) + ']'.repeat(100_000)), 'json')?.text.length, 65_536)
  assert.equal(formed(json.subarray(1), 'json'), undefined)
})

test('hidden characters of a value are marked, unlike text that resembles their escapes', () => {
  const parts = (text: string) =>
    h('pre', marked(text)).children.map((part) => (typeof part === 'string' ? part : part.children))
  assert.deepEqual(parts('a\0\u202eb\\x00\r\n\tc'), ['a', ['\\x00\\u{202e}'], 'b\\x00', ['\\x0d'], '\n\tc'])
  assert.deepEqual(parts('❤\ufe0f 👩🏽\u200d🚀'), ['❤\ufe0f 👩🏽\u200d🚀'])
  assert.deepEqual(parts('a\u200d\ufe0f'), ['a', ['\\u{200d}\\u{fe0f}']])
})

test('different keys look different after a page has collapsed their spaces', () => {
  const pieces = [' ', 'a', '\\', 'x20', 'xa0', 'u{a0}', '\u00a0', '\u3164', '\0', 'e\u0301', 'é'].map(utf8Bytes)
  pieces.push(Uint8Array.of(0xa0))
  const seen = new Map<string, string>()
  const visit = (key: Buffer, depth: number): void => {
    const look = keyText(key).replace(/ +/g, ' ').trim().replaceAll('\u3164', '').normalize()
    assert.equal(seen.getOrInsert(look, key.toString('hex')), key.toString('hex'), look)
    if (depth > 0) for (const piece of pieces) visit(Buffer.concat([key, piece]), depth - 1)
  }
  visit(Buffer.alloc(0), 4)
  assert.equal(keyText(utf8Bytes('a b\\c  d ')), 'a b\\c\\x20\\x20d\\x20')
})

/** Replaces a selection as a text area does. */
function edited(stored: string, start: number, end: number, inserted: string, isPaste = false): string {
  const content = new ExactText(stored)
  const shown = inserted.replace(/\r\n?/g, '\n')
  if (isPaste) content.paste(inserted)
  content.edit(content.shown.slice(0, start) + shown + content.shown.slice(end), start + shown.length)
  return content.text
}

test('an edit changes only the line breaks that it touches', async () => {
  assert.equal(edited('a\r\nb\r\n', 3, 3, '\n'), 'a\r\nb\r\n\r\n')
  assert.equal(edited('a\r\n\nb', 1, 2, ''), 'a\nb')
  assert.equal(edited('a\r\n\nb', 2, 3, ''), 'a\r\nb')
  assert.equal(edited('a\nb\r\nc\rd', 0, 7, 'x\nb\nc\ny'), 'x\nb\r\nc\ry')
  assert.equal(edited('', 0, 0, 'a\nb'), 'a\nb')
  assert.equal(edited('a\nb', 3, 3, '\r\nc', true), 'a\nb\nc')
  assert.equal(edited('a\nb', 0, 3, 'a\r\nb', true), 'a\r\nb')
  const unit = fc.constantFrom('a', 'b', '\n', '\r\n', '\ra')
  const text = fc.string({ unit, maxLength: 6 })
  const length = (part: string): number => new ExactText(part).shown.length
  await fc.assert(
    fc.property(text, text, text, text, (head, selected, tail, pasted) => {
      const [stored, start, end] = [head + selected + tail, length(head), length(head + selected)]
      assert.equal(edited(`${stored}\n\r`, start, end, pasted, true), `${head}${pasted}${tail}\n\r`)
      assert.equal(edited(stored, start, end, ''), head + tail)
      assert.equal(edited(stored, start, end, 'z'), `${head}z${tail}`)
    }),
  )
})

test('undo and redo bring back the line breaks of each state, also across several edits', () => {
  const content = new ExactText('a\r\nb\nc\rd')
  content.edit('a\nbc\nd', 3)
  content.edit('a\nb\nd', 3)
  content.edit('a\nb\nc\nd', 4, 'historyUndo')
  assert.equal(content.text, 'a\r\nb\nc\rd')
  content.edit('a\nb\nd', 3, 'historyRedo')
  assert.equal(content.text, 'a\r\nb\rd')
  content.edit('', 0)
  content.edit('a\nb\nd', 5, 'historyUndo')
  assert.equal(content.text, 'a\r\nb\rd')
})

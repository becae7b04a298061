/** The reader of `flotilla collection import`. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { objectsOf } from '../../../../tools/commands/collection/json-objects.ts'

const A = String.raw`{"id":"é😀","s":"}\"]\\"}`
const B = '{ "id": 2, "list": [{}] }'
/** Longer than the head from which the encoding is detected, which is read as one chunk. */
const PADDING = ' '.repeat(1024)

async function read(input: string | Buffer, chunkBytes = Number.POSITIVE_INFINITY): Promise<[number, string][]> {
  const chunks = Buffer.from(input).values().toArray()
  const pieces: Buffer[] = []
  while (chunks.length > 0) pieces.push(Buffer.from(chunks.splice(0, chunkBytes)))
  return await Array.fromAsync(objectsOf(Readable.from(pieces)), ({ line, text }) => [line, text])
}

test('finds the objects and their lines, however the file was saved or is chunked', async () => {
  const layouts = [
    [`${A}\n${B}`, 1, 2],
    [`\n${A}\n\n${B}\n\n`, 2, 4],
    [`${A},\n${B},\n`, 1, 2],
    [`${A}\n\ufeff${B}`, 1, 2],
    [`[${A},${B}]`, 1, 1],
    [`[\n  ${A},\n  ${B}\n]\n`, 2, 3],
  ] as const
  const encoders = [
    (text: string) => Buffer.from(text),
    (text: string) => Buffer.from(`\ufeff${text}`),
    (text: string) => Buffer.from(text, 'utf16le'),
    (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le'),
    (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
  ]
  for (const [text, first, second] of layouts)
    for (const ending of ['\n', '\r\n', '\r'])
      for (const encode of encoders)
        for (const chunkBytes of [1, 4096])
          assert.deepEqual(await read(encode(PADDING + text.replaceAll('\n', ending)), chunkBytes), [
            [first, A],
            [second, B],
          ])
  for (const empty of ['', '\n', '[]', '[\n]']) assert.deepEqual(await read(empty), [])
})

test('an indented object keeps its line breaks', async () => {
  const indented = '{\r\n\t"id": 1\r\n}'
  assert.deepEqual(await read(`${indented}\r\n${indented}`), [
    [1, indented],
    [4, indented],
  ])
})

test('names the line of a fault', async () => {
  for (const rest of ['{"id":1\n{}\n', '{"id":"1}\n{}', '5', '// note', '```', '[{}', '[[{}]]', ']', 'id,name'])
    await assert.rejects(read(`${A}\n${B}\n${rest}`), { name: 'InvalidLineError', number: 3 }, rest)
  await assert.rejects(read(Buffer.from('{}\n{}\n{"id":"é"}\n{}', 'latin1')), { number: 3 })
})

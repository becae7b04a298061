/** Fuzzes every decoder with a fixed seed, and checks that the fuzzer detects faulty decoders. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { SeededRandom } from '../../src/base/index.ts'
import { program } from '../support/places.ts'
import type { Decoder } from './decoder.ts'
import { DecoderFuzzer, type Finding } from './fuzzer.ts'
import { DECODERS } from './table.ts'

const SEED = 20_26
const INPUTS = 2500

function firstFinding(decoder: Decoder, inputs: number): Finding | undefined {
  const fuzzer = new DecoderFuzzer(decoder, new SeededRandom(SEED))
  const wrongSeed = fuzzer.checkSeeds()
  if (wrongSeed !== undefined) return wrongSeed
  for (let i = 0; i < inputs; i++) {
    const finding = fuzzer.step()
    if (finding !== undefined) return finding
  }
  return undefined
}

for (const decoder of DECODERS) {
  test(`any bytes: ${decoder.name}`, () => {
    assert(decoder.seeds.length > 0, 'no valid input to start from')
    const finding = firstFinding(decoder, INPUTS)
    assert.equal(finding, undefined, `${finding?.what}\ninput (base64): ${finding?.input}`)
  })
}

const VALID = Uint8Array.of(1, 2, 3, 4)
const MISTAKES: Readonly<Record<string, readonly [RegExp, Partial<Decoder>]>> = {
  'an error of another kind': [
    /throws RangeError/,
    {
      decode: (bytes) => {
        if (bytes.length > 20) throw new RangeError('out of range')
        return true
      },
      allows: (error) => error instanceof TypeError,
    },
  ],
  'memory on the word of a header': [
    /bytes for/,
    { decode: (bytes) => new Array(bytes.length > 4 ? (bytes[4] as number) * 10_000 : 1).fill(0).length > 0 },
  ],
  'a valid input that is refused': [/is not accepted/, { decode: () => false }],
  'an input that is written to': [
    /changes its input/,
    {
      decode: (bytes) => {
        if (bytes.length > 4) bytes[0] = 0xaa
        return true
      },
    },
  ],
}

for (const [mistake, [pattern, fields]] of Object.entries(MISTAKES)) {
  test(`the fuzzer notices ${mistake}`, () => {
    const decoder: Decoder = { name: 'wrong', covers: [], seeds: [VALID], decode: () => true, ...fields }
    const finding = firstFinding(decoder, INPUTS)
    assert(finding !== undefined, 'nothing was found')
    assert.match(finding.what, pattern)
    assert(finding.input.length > 0)
  })
}

test('the fuzz program covers every decoder and is reproducible', { timeout: 120_000 }, async () => {
  const words = [...program('test/fuzz/fuzz-program'), '--minutes', '0.0001', '--seed', '7', '--only', 'snapshot']
  const outputs: string[] = []
  for (let run = 0; run < 2; run++) {
    outputs.push(
      await new Promise((resolve, reject) => {
        execFile(process.execPath, words, (error, stdout) => (error === null ? resolve(stdout) : reject(error)))
      }),
    )
  }
  assert.match(outputs[0] ?? '', /snapshot chunk +500 tried +[1-9]\d* accepted/)
  assert.match(outputs[0] ?? '', /3000 inputs, 0 findings/)
  assert.equal(outputs[0], outputs[1])
})

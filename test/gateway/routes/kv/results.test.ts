/** Results that are written as JSON directly are, character for character, what `JSON.stringify` makes of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { resultOf } from '../../../../src/gateway/routes/kv/operations.ts'
import { listJson, resultJson } from '../../../../src/gateway/routes/kv/results.ts'
import type { KvOperationResult } from '../../../../src/machine/index.ts'
import { codePoint } from '../../../support/code-point.ts'
import { TEST_SEED } from '../../../support/seed.ts'

const text = fc.oneof(fc.string({ unit: codePoint }), fc.string({ unit: 'binary-ascii' }), fc.constant('"},\\\n'))
const bytes = fc.oneof(
  fc.uint8Array(),
  text.map((each) => Buffer.from(each)),
)
const result = fc
  .tuple(bytes, fc.maxSafeNat(), fc.boolean())
  .chain(([value, revision, flag]) =>
    fc.constantFrom<KvOperationResult>(
      { kind: 'put', revision },
      { kind: 'get', found: true, value, revision },
      { kind: 'get', found: false },
      { kind: 'delete', deleted: flag, revision },
      { kind: 'touch', found: flag, revision },
      { kind: 'condition-failed', revision },
    ),
  )

test(`direct serialisation equals JSON.stringify (seed ${TEST_SEED})`, async () => {
  const isSame = (results: KvOperationResult[]): void => {
    const document = results.map((each) => resultOf(each, 'json', 'id'))
    assert.equal(`[${listJson(results, resultJson, 'id')}]`, JSON.stringify(document))
  }
  await fc.assert(fc.property(fc.array(result), isSame), { seed: TEST_SEED, numRuns: 300 })
})

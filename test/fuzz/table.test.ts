/** The table of fuzz targets covers every decoder in the source. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ROOT } from '../support/places.ts'
import { readRepository, repositoryOf } from '../tidy/repository.ts'
import { DECODERS, missingDecoders, vanishedDecoders } from './table.ts'

test('the table lists exactly the existing decoders', () => {
  const repository = readRepository(ROOT)
  assert.deepEqual(missingDecoders(repository, DECODERS), [])
  assert.deepEqual(vanishedDecoders(repository, DECODERS), [])
  const names = DECODERS.map(({ name }) => name)
  assert.equal(new Set(names).size, names.length)
})

test('a decoder that is missing from the table is named', () => {
  const broken = repositoryOf({ 'src/protocol/new-codec.ts': 'export function decodeNovelty(bytes: Uint8Array) {}\n' })
  assert.deepEqual(missingDecoders(broken, DECODERS), ['src/protocol/new-codec.ts#decodeNovelty'])
  assert(vanishedDecoders(broken, DECODERS).length > 40)
})

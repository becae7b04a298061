/** Keeps the mutants current: each must match exactly one source location, change it, and have tests for its area. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { transform } from 'esbuild'
import { ROOT } from '../support/places.ts'
import { AREA_TESTS, MUTANTS, type Mutant, placesOf, plant } from './index.ts'

const MUTANTS_MIN = 45

function sourceOf({ file }: Mutant): string {
  return readFileSync(path.join(ROOT, file), 'utf8')
}

test('every area has enough mutants, and their ids are unique', () => {
  assert(MUTANTS.length >= MUTANTS_MIN, `${MUTANTS.length} planted bugs`)
  assert.equal(new Set(MUTANTS.map(({ id }) => id)).size, MUTANTS.length)
  for (const [area, tests] of Object.entries(AREA_TESTS)) {
    assert(
      MUTANTS.some((mutant) => mutant.area === area),
      `nothing is planted in ${area}`,
    )
    for (const folder of tests) assert(existsSync(path.join(ROOT, folder)), `${folder} of ${area} is gone`)
  }
})

for (const mutant of MUTANTS) {
  test(`mutant: ${mutant.id}`, async () => {
    const source = sourceOf(mutant)
    assert.equal(placesOf(mutant, source), 1, `its text occurs ${placesOf(mutant, source)} times in ${mutant.file}`)
    assert.notEqual(plant(mutant, source), source)
    // Rejects a replacement that uses a private member which no longer exists.
    await transform(plant(mutant, source), { loader: 'ts' })
    assert(mutant.breaks.length > 10, 'it says what it breaks')
  })
}

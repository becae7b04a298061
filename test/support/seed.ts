/**
 * The seed for property tests. The test runner fixes it and preloads this module, so that results are reproducible.
 * Override it with `TEST_SEED=N npm test`. A test file run on its own gets a fresh seed.
 */
import { randomInt } from 'node:crypto'
import * as fc from 'fast-check'

const FRESH_SEED_MAX = 1_000_000

const { TEST_SEED: chosen } = process.env
export const TEST_SEED = chosen === undefined ? randomInt(FRESH_SEED_MAX) : Number(chosen)
fc.configureGlobal({ seed: TEST_SEED })

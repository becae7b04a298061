/**
 * A copy of the sources without any bug. A check that noticed a bug is asked here too: what fails without the bug has
 * noticed nothing. Each check is asked once, and only when it is accused.
 */
import { type BaselineSources, runTests, type SearchLimits, simulate } from './kill.ts'
import type { WorkingCopy } from './working-copy.ts'

export class Baseline implements BaselineSources {
  readonly #copy: WorkingCopy
  readonly #limits: SearchLimits
  readonly #results = new Map<string, Promise<boolean>>()

  constructor(copy: WorkingCopy, limits: SearchLimits) {
    this.#copy = copy
    this.#limits = limits
  }

  passesTests(file: string, testName?: string): Promise<boolean> {
    return this.#once(testName === undefined ? file : `${file} (${testName})`, async () => {
      const { kind } = await runTests(this.#copy.directory, file, testName)
      return kind === 'passed'
    })
  }

  passesSeed(seed: number): Promise<boolean> {
    return this.#once(`seed ${seed}`, async () => {
      const { kind } = await simulate(this.#copy.directory, seed, 1, this.#limits)
      return kind === 'passed'
    })
  }

  #once(check: string, ask: () => Promise<boolean>): Promise<boolean> {
    const known = this.#results.get(check)
    if (known !== undefined) return known
    const asked = ask().then((passes) => {
      if (!passes) console.log(`without any planted bug ${check} fails: it is not asked`)
      return passes
    })
    this.#results.set(check, asked)
    return asked
  }
}

/**
 * Caches verdicts between runs as JSON lines outside the repository. A verdict stays valid while the mutant, its source
 * file and the killing check (with its imports under `test/`) are unchanged. A survival depends on all sources. Other
 * changes could still disable a check, so a run without `--resume` ignores the cache.
 */
import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { isInGate } from '../../tools/dev/test-runner/suites.ts'
import type { Catches, Costs } from './kill.ts'
import { AREA_TESTS, type Mutant } from './mutant.ts'
import type { WorkingCopy } from './working-copy.ts'

export interface Verdict extends Catches {
  readonly id: string
  /** A hash of the verdict's inputs. Entries without one are only hints. */
  readonly evidence?: string | undefined
}

interface FileCost {
  readonly file: string
  readonly ms: number
}

const SIMULATOR_SOURCES = ['src/testing', 'tools/dev/sim']

export class VerdictCache implements Costs {
  readonly #file: string
  readonly #verdicts: Map<string, Verdict>
  readonly #costs: Map<string, number>

  constructor(file: string) {
    this.#file = file
    const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
    this.#verdicts = new Map(parseVerdicts(text))
    this.#costs = new Map(parseLines(text).flatMap((line) => ('file' in line ? [[line.file, line.ms]] : [])))
    mkdirSync(path.dirname(file), { recursive: true })
  }

  /** The last verdict, even if outdated. */
  verdict(id: string): Verdict | undefined {
    return this.#verdicts.get(id)
  }

  keep(verdict: Verdict): void {
    this.#verdicts.set(verdict.id, verdict)
    appendFileSync(this.#file, formatVerdict(verdict))
  }

  /** Whether the verdict's inputs are unchanged. */
  isCurrent(mutant: Mutant, copy: WorkingCopy): boolean {
    const verdict = this.#verdicts.get(mutant.id)
    if (verdict?.evidence === undefined || !countsFor(mutant, verdict)) return false
    return verdict.evidence === evidenceOf(mutant, verdict, copy)
  }

  get(file: string): number | undefined {
    return this.#costs.get(file)
  }

  set(file: string, ms: number): void {
    this.#costs.set(file, ms)
    const line: FileCost = { file, ms: Math.round(ms) }
    appendFileSync(this.#file, `${JSON.stringify(line)}\n`)
  }
}

/** False if the killing test is outside the gate or the mutant's current area. */
export function countsFor({ area }: Mutant, { tests }: Catches): boolean {
  if (tests === undefined) return true
  return isInGate(tests) && AREA_TESTS[area].some((each) => tests === each || tests.startsWith(`${each}/`))
}

/** Hashes a verdict's inputs. The working copy must be unmutated. */
export function evidenceOf(mutant: Mutant, { simulation, tests }: Catches, copy: WorkingCopy): string {
  const files = tests === undefined ? new Set<string>() : importedByTest(copy, tests)
  const folders = simulation === undefined ? [] : SIMULATOR_SOURCES
  const isOf = (file: string): boolean => files.has(file) || folders.some((folder) => file.startsWith(`${folder}/`))
  const hasSurvived = tests === undefined && simulation === undefined
  const sources = hasSurvived ? copy.fingerprint() : copy.fingerprint(isOf)
  const { id, file, before, after } = mutant
  const place = copy.fingerprint((name) => name === file)
  return createHash('sha256')
    .update(JSON.stringify([id, file, before, after, place, sources]))
    .digest('hex')
    .slice(0, 16)
}

/** A test file with all that it uses under `test/`, and nothing of what it tests. */
function importedByTest({ directory }: WorkingCopy, test: string): Set<string> {
  const files = new Set([test])
  for (const file of files) {
    const full = path.join(directory, file)
    const source = existsSync(full) ? readFileSync(full, 'utf8') : ''
    for (const [, name] of source.matchAll(/from '(\.[^']+)'/g)) {
      const imported = path.posix.join(path.posix.dirname(file), name ?? '')
      if (imported.startsWith('test/')) files.add(imported)
    }
  }
  return files
}

export function formatVerdict(verdict: Verdict): string {
  return `${JSON.stringify(verdict)}\n`
}

/** Later lines win. */
export function parseVerdicts(text: string): ReadonlyMap<string, Verdict> {
  return new Map(parseLines(text).flatMap((line) => ('id' in line ? [[line.id, line]] : [])))
}

function parseLines(text: string): readonly (Verdict | FileCost)[] {
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as Verdict | FileCost)
}

/** Formats mutation results for the terminal and for `RESULTS.md`. */
import type { Catch, Catches } from './kill.ts'
import type { Mutant } from './mutant.ts'
import type { Verdict } from './verdict-cache.ts'

const COLUMNS = ['area', 'mutant', 'breaks', 'simulator', 'tests', 'test name', 'run']

export function describeVerdict(mutant: Mutant, { simulation, tests, testName }: Verdict, elapsedMs: number): string {
  const isCaught = simulation !== undefined || tests !== undefined
  return [
    `${isCaught ? 'caught  ' : 'SURVIVED'}  ${mutant.area}: ${mutant.id} (${Math.round(elapsedMs / 1000)} s)`,
    `simulation: ${simulation ?? '-'}`,
    `tests: ${tests ?? '-'}${testName === undefined ? '' : ` (${testName})`}`,
  ].join('\n            ')
}

export function summary(mutants: readonly Mutant[], verdicts: ReadonlyMap<string, Verdict>): string {
  const judged = mutants.flatMap(({ id }) => verdicts.get(id) ?? [])
  const bySimulation = judged.filter(({ simulation }) => simulation !== undefined)
  const byTests = judged.filter(({ tests }) => tests !== undefined)
  const caught = judged.filter(({ simulation, tests }) => simulation !== undefined || tests !== undefined)
  const onlySimulation = bySimulation.filter(({ tests }) => tests === undefined)
  const rate = judged.length === 0 ? 0 : Math.round((1000 * caught.length) / judged.length) / 10
  return (
    `${caught.length} of ${judged.length} mutants caught (${rate} %): ` +
    `${bySimulation.length} by the simulator, ${byTests.length} by tests of their area, ${onlySimulation.length} by the simulator alone`
  )
}

/** The results section. Rows in `earlier` are kept for mutants without a current verdict. */
export function resultsTable(
  mutants: readonly Mutant[],
  verdicts: ReadonlyMap<string, Verdict>,
  earlier: ReadonlyMap<string, Catches> = new Map(),
): string {
  const unjudged = mutants.filter(({ id }) => !verdicts.has(id))
  const older = unjudged.filter(({ id }) => earlier.has(id)).length
  const rest = ` Of the other ${unjudged.length} in the list, ${older} have the row of an earlier run, and ${unjudged.length - older} have none.`
  const rows = mutants.map((mutant) => {
    const verdict = verdicts.get(mutant.id) ?? earlier.get(mutant.id)
    if (verdict === undefined) return undefined
    const run = verdicts.has(mutant.id) ? 'last' : 'earlier'
    const { simulation, tests = '-', testName = '-' } = verdict
    const cells = [mutant.area, mutant.id, mutant.breaks, seedOf(simulation), tests, testName, run]
    return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
  })
  const survivors = mutants.filter(({ id }) => {
    const verdict = verdicts.get(id)
    return verdict !== undefined && verdict.simulation === undefined && verdict.tests === undefined
  })
  return [
    `${summary(mutants, verdicts)}.${unjudged.length === 0 ? '' : rest}`,
    '',
    `| ${COLUMNS.join(' | ')} |`,
    `|${'---|'.repeat(COLUMNS.length)}`,
    ...rows.filter((row) => row !== undefined),
    '',
    survivors.length === 0 ? 'None survived the last run.' : 'Survivors of the last run, and why:',
    '',
    ...survivors.map(({ id, survives }) => `- ${id}: ${survives ?? 'not known yet'}`),
  ].join('\n')
}

/** Parses the killing checks from the table, the only record in a fresh clone. */
export function catchesInResults(text: string): ReadonlyMap<string, Catches> {
  const caught = (cell: string | undefined): Catch => (cell === '-' ? undefined : cell)
  const rows = text.split('\n').flatMap((line) => (line.startsWith('| ') ? [line.slice(2, -2).split(' | ')] : []))
  return new Map(
    rows
      .filter((cells) => cells.length === COLUMNS.length)
      .map((cells) => cells.map((cell) => cell.replaceAll('\\|', '|')))
      .map(([, id = '', , simulation, tests, testName]) => [
        id,
        { simulation: caught(simulation), tests: caught(tests), testName: caught(testName) },
      ]),
  )
}

function seedOf(caught: Catch): string {
  return caught === undefined ? '-' : (caught.split(':')[0] ?? caught)
}

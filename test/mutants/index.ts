/** The mutation proof: planted bugs as data, and what must hold of the list. */
export { runChild } from './child.ts'
export { killWithTests, repeatKill, runTests, type SearchLimits, type Workspace } from './kill.ts'
export { MUTANTS } from './list.ts'
export { AREA_TESTS, type Area, type Mutant } from './mutant.ts'
export { catchesInResults, resultsTable, summary } from './report.ts'
export { evidenceOf, formatVerdict, parseVerdicts, type Verdict, VerdictCache } from './verdict-cache.ts'
export { placesOf, plant, WorkingCopy } from './working-copy.ts'

/** Measures an application on several systems in alternating rounds. `bench shop` and `bench metering` build on it. */

export {
  type Contender,
  flotillaContender,
  type Pool,
  postgresContender,
  type Queryable,
  withServers,
} from './contenders.ts'
export { addRoundOptions, type Context, callerCounts, parseRoundFlags, type RoundFlags, runContest } from './contest.ts'
export { cellsOf, columns, measureRound, type Round, ratioCellsOf, ratioColumns } from './round.ts'
export { spread } from './spread.ts'

/** `bench compare`: measures Flotilla against other systems on one machine. */
export { type CompareOptions, compareCommand, type Judged } from './compare-command.ts'
export { type ComparisonOptions, rotated, runComparison } from './comparison.ts'
export { machineFacts } from './machine.ts'
export { median, medianRows, ratios, type Sample } from './ratios.ts'
export { describeMachine, medianWithRange, ratioTable } from './table.ts'
export {
  type Bound,
  isWanted,
  RATIO_RULES,
  type RatioRule,
  WORKLOAD_WORDS,
  WORKLOADS,
  type Workload,
} from './workloads.ts'

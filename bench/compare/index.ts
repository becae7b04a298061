/** `bench compare`: measures Flotilla against other systems on one machine. */
export { type CompareOptions, compareCommand, type Judged } from './compare-command.ts'
export { type ComparisonOptions, rotated, runComparison } from './comparison.ts'
export { median, medianRows, ratios, type Sample } from './ratios.ts'
export { medianWithRange, ratioTable } from './table.ts'
export {
  type Bound,
  isWanted,
  RATIO_RULES,
  type RatioRule,
  WORKLOAD_WORDS,
  WORKLOADS,
  type Workload,
} from './workloads.ts'

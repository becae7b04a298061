/** `bench scale`: compares Flotilla with its own baseline under many shards, a slow disk and store failures. */
export { costsOf } from './cost-counters.ts'
export {
  type EndingFigures,
  endingVerdicts,
  type FailoverFigures,
  failoverVerdicts,
  type IdleFigures,
  idleVerdicts,
  MANY_SHARDS_RULES,
  SLOW_DISK_RULES,
} from './goals.ts'
export {
  GOAL_PARTS,
  measureScale,
  SCALE_DEFAULTS,
  SCALE_PARTS,
  type ScaleOptions,
  scaleCommand,
} from './scale-command.ts'

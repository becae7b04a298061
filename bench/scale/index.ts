/** `bench scale`: Flotilla beside itself, with more shards, a worse disk or a store less. */
export {
  type EndingFigures,
  endingVerdicts,
  type FailoverFigures,
  failoverVerdicts,
  type IdleFigures,
  idleVerdicts,
  MANY_SHARDS_RULES,
  SLOW_DISK_RULES,
} from './judge.ts'
export {
  GOAL_PARTS,
  measureScale,
  SCALE_DEFAULTS,
  SCALE_PARTS,
  type ScaleOptions,
  scaleCommand,
} from './scale-command.ts'

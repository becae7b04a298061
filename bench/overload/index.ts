/** `bench overload`: measures a cluster at a multiple of its peak load. */
export { type OverloadFigures, verdicts } from './bounds.ts'
export { type OverloadOptions, overloadCommand } from './overload-command.ts'

/** The databases that the benchmarks start, and what starting and measuring them needs. */

export { fetchText, waitUntilReady } from '../../src/subprocess/index.ts'
export { type Child, ChildProcesses } from './child-processes.ts'
export { EtcdSystem } from './etcd.ts'
export { ask, FlotillaSystem, type RunningFlotilla } from './flotilla.ts'
export { findProgram, freePorts, isListening } from './host.ts'
export { JetStreamSystem } from './jetstream.ts'
export { MongodbSystem, type RunningMongodb } from './mongodb.ts'
export { packageRoot } from './package-root.ts'
export { PostgresSystem } from './postgres.ts'
export { cpuMsOf, residentBytes, ServerMeter } from './server-meter.ts'
export { withServersAndData } from './servers-and-data.ts'
export type { Access, RunningSystem, System, SystemName } from './system.ts'

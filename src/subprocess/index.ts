/** Launches local processes and clusters for the demo, the benchmarks and the process tests. */
export { ClusterLauncher, type Sections } from './cluster-launcher.ts'
export { freePort, freePortRange } from './ports.ts'
export { Deadline, fetchText, LaunchError, waitUntilReady, waitUntilServing } from './readiness.ts'
export { ServerProcess } from './server-process.ts'
export { type Exit, Subprocess, type SubprocessOptions } from './subprocess.ts'

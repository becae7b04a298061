/** Loaded first in a test process. It names a hung test, and fails a process that exits before its tests have ended. */
import { beforeEach } from 'node:test'

const SHARE_OF_TIME = 0.95

let latest = 'none'
beforeEach((context) => {
  latest = context.name
})

const timer = setTimeout(() => {
  const open = process.getActiveResourcesInfo().join(', ')
  process.stderr.write(`close to the timeout; last test started: "${latest}"; open handles: ${open}\n`)
}, Number(process.env.TEST_PROCESS_MS_MAX) * SHARE_OF_TIME)
// A hung test keeps the process alive by itself.
timer.unref()

let isDrained = false
process.once('beforeExit', () => {
  isDrained = true
})
process.once('exit', () => {
  if (isDrained) return
  process.stderr.write(`the process exited early; last test started: "${latest}"\n`)
  process.exitCode = 1
})

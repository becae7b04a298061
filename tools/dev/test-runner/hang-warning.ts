/** Loaded first in a process that runs several test files. It names the hung test shortly before the timeout. */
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

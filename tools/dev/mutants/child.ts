/**
 * Runs a program within a time limit and keeps the end of its output. The limit counts CPU time and excludes machine
 * pauses. Exceeding it kills the process group.
 */
import { spawn } from 'node:child_process'
import { groupProcessorMs } from './processor-time.ts'

export interface ChildResult {
  readonly kind: 'passed' | 'failed' | 'hung'
  readonly output: string
  /** CPU time if available, otherwise elapsed time without pauses. */
  readonly spentMs: number
  /** The processes were paused, so the program's own timeouts may have fired spuriously. */
  readonly wasStopped: boolean
}

const OUTPUT_CHARS_MAX = 200_000
const LOOK_EVERY_MS = 500
/** A longer gap between polls indicates a pause. */
const STOPPED_AFTER_MS = 15_000
/** The elapsed-time limit as a multiple of the CPU limit. It allows for shared cores and catches idle hangs. */
const AWAKE_PER_PROCESSOR_TIME = 6

export function runChild(words: readonly string[], directory: string, processorMsMax: number): Promise<ChildResult> {
  return new Promise((resolve, reject) => {
    // Use a separate process group, and hide the parent's test runner context.
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
    const child = spawn(process.execPath, words, {
      cwd: directory,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    let output = ''
    let hung = false
    let wasStopped = false
    let awakeMs = 0
    let processorMs: number | undefined
    let lookedMs = Date.now()
    const keep = (chunk: Buffer): void => {
      output = (output + chunk.toString('utf8')).slice(-OUTPUT_CHARS_MAX)
    }
    child.stdout.on('data', keep)
    child.stderr.on('data', keep)
    const look = (): void => {
      const passedMs = Date.now() - lookedMs
      lookedMs += passedMs
      if (passedMs > STOPPED_AFTER_MS) wasStopped = true
      awakeMs += Math.min(passedMs, STOPPED_AFTER_MS)
      // A poll can miss exited members, so never decrease the total.
      if (child.pid !== undefined) processorMs = larger(processorMs, groupProcessorMs(child.pid))
      const isOver = (processorMs ?? awakeMs) > processorMsMax || awakeMs > processorMsMax * AWAKE_PER_PROCESSOR_TIME
      if (!isOver || hung) return
      hung = true
      endGroup(child.pid)
    }
    const timer = setInterval(look, LOOK_EVERY_MS)
    const end = (): void => endGroup(child.pid)
    process.once('exit', end)
    child.on('error', reject)
    child.on('close', (code) => {
      clearInterval(timer)
      process.off('exit', end)
      const passedMs = Date.now() - lookedMs
      endGroup(child.pid)
      resolve({
        kind: hung ? 'hung' : code === 0 ? 'passed' : 'failed',
        output,
        spentMs: processorMs ?? awakeMs + passedMs,
        wasStopped: wasStopped || passedMs > STOPPED_AFTER_MS,
      })
    })
  })
}

function larger(one: number | undefined, other: number | undefined): number | undefined {
  return one === undefined || (other !== undefined && other > one) ? other : one
}

function endGroup(pid: number | undefined): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch (error) {
    // The group has already exited.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

/**
 * Runs a program within a time limit and keeps the end of its output. The limit counts CPU time and excludes machine
 * pauses. Exceeding it kills the process group.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { GATE_SEED } from '../../tools/dev/test-runner/suites.ts'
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
const ENVIRONMENT = {
  // A kill counts only if the gate reproduces it, so use its seed and scale.
  TEST_SEED: GATE_SEED,
  TEST_SCALE: '1',
  // Another build would not contain the mutant.
  FLOTILLA_TEST_PROGRAM: undefined,
  // Loading extra certificate authorities triples Node's start time.
  NODE_EXTRA_CA_CERTS: undefined,
  // The child must not report to the parent's test runner.
  NODE_TEST_CONTEXT: undefined,
}

export function runChild(words: readonly string[], directory: string, processorMsMax: number): Promise<ChildResult> {
  return new Promise((resolve, reject) => {
    // A program that ends early does not remove its temporary files.
    const temporary = mkdtempSync(path.join(tmpdir(), 'flotilla-'))
    const env = { ...process.env, ...ENVIRONMENT, TMPDIR: temporary }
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
    const end = (): void => {
      endGroup(child.pid)
      rmSync(temporary, { recursive: true, force: true, maxRetries: 5 })
    }
    process.once('exit', end)
    child.on('error', reject)
    // Surviving members of the group would keep the pipes open.
    child.on('exit', () => endGroup(child.pid))
    child.on('close', (code) => {
      clearInterval(timer)
      process.off('exit', end)
      const passedMs = Date.now() - lookedMs
      end()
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

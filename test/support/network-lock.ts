/**
 * A cross-process `flock` that separates browser tests from tests that change network interfaces. Chromium fails all
 * pending requests, even on loopback, when an interface changes (ERR_NETWORK_CHANGED).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import path from 'node:path'

type Release = () => void

const FILE = path.join(tmpdir(), 'flotilla-tests-network.lock')

/** Takes the shared lock, which prevents interface changes. */
export function keepNetworkSteady(file = FILE): Promise<Release> {
  return lock('--shared', file)
}

/** Takes the exclusive lock, which is required to change interfaces. */
export function claimNetwork(file = FILE): Promise<Release> {
  return lock('--exclusive', file)
}

async function lock(mode: string, file: string): Promise<Release> {
  // Interfaces are changed on Linux only.
  if (process.platform !== 'linux') return () => {}
  // cat runs once the lock is held, and until its input ends.
  const holder = spawn('flock', [mode, file, 'cat'], { stdio: ['pipe', 'pipe', 'inherit'] })
  holder.stdin.write('.')
  const isHeld = await Promise.race([
    once(holder.stdout, 'data').then(() => true),
    once(holder, 'exit').then(() => false),
  ])
  if (!isHeld) throw new Error(`flock could not lock ${file}`)
  return () => holder.stdin.end()
}

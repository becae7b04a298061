/**
 * Keeps browsers apart from tests that change the network interfaces of the machine. Chromium fails every request that is under way when an interface
 * comes or goes (ERR_NETWORK_CHANGED), also those to the loopback address. The lock is one of `flock`, so it holds across processes and ends with its holder.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import path from 'node:path'

type Release = () => void

const FILE = path.join(tmpdir(), 'flotilla-tests-network.lock')

/** Waits until no test changes interfaces, and keeps it so. Many may hold this at once. */
export function keepNetworkSteady(file = FILE): Promise<Release> {
  return lock('--shared', file)
}

/** Waits until nobody else needs or changes the interfaces. */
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

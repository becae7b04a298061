/** Finds the programs and ports for the servers of a benchmark. */
import { accessSync, constants } from 'node:fs'
import { connect } from 'node:net'
import { delimiter, join } from 'node:path'
import { freePort } from '../../src/subprocess/index.ts'

/** Whether something accepts connections on a loopback port. */
export function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port })
    const respond = (listening: boolean) => () => {
      socket.destroy()
      resolve(listening)
    }
    socket.on('connect', respond(true))
    socket.on('error', respond(false))
  })
}

export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort))
}

/** Debian installs servers outside the PATH of ordinary users. */
const EXTRA_DIRECTORIES = ['/usr/sbin', '/usr/local/sbin', '/usr/local/bin']

/**
 * The path of a program: the environment variable `override` if set, else the first match on PATH; undefined when there
 * is none.
 */
export function findProgram(name: string, override: string): string | undefined {
  const chosen = process.env[override]
  if (chosen !== undefined && chosen !== '') return chosen
  const directories = [...(process.env.PATH ?? '').split(delimiter), ...EXTRA_DIRECTORIES]
  return directories.map((directory) => join(directory, name)).find(isExecutable)
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    // Missing or not executable.
    return false
  }
}

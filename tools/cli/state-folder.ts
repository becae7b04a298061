/** The folder in which commands keep the state that lets them resume, per the XDG Base Directory specification. */
import { homedir } from 'node:os'
import path from 'node:path'
import type { Context } from './context.ts'

/** Returns undefined if the user has no home directory, as in many containers. */
export function stateFolder({ XDG_STATE_HOME: chosen }: Context['env']): string | undefined {
  if (chosen !== undefined && path.isAbsolute(chosen)) return path.join(chosen, 'flotilla')
  try {
    return path.join(homedir(), '.local', 'state', 'flotilla')
  } catch {
    return undefined
  }
}

import { freePort, freePortRange } from '../../../src/subprocess/index.ts'

export { freePort }

/** Returns the first of the three consecutive ports that a demo needs. */
export function freePorts(): Promise<number> {
  return freePortRange(3)
}

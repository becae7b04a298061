/** The version of the package, the commit of its build, and the release of Node that it requires. */
import { readFileSync } from 'node:fs'
import { RELEASE } from '../base/index.ts'
import { errorValue, FlotillaError } from '../protocol/index.ts'

/** This file runs from the sources, or one level deeper from the compiled tree. */
const ROOT = ['../../', '../../../'].find((root) => readJson(`${root}package.json`).bin?.flotilla !== undefined)

export const VERSION: string = readJson(`${ROOT}package.json`).version ?? RELEASE
export const COMMIT: string = readJson(`${ROOT}dist/build-info.json`).commit ?? 'unknown'

/** As in `engines` of package.json. */
const NODE_MIN = '26.15'

/** npm only warns about an older Node, on which a store would misjudge its disk or fail much later. */
export function requireSupportedNode(version = process.versions.node): void {
  if (version.localeCompare(NODE_MIN, 'en', { numeric: true }) >= 0) return
  const message = `a store requires Node ${NODE_MIN} or later, but this is v${version}`
  throw new FlotillaError(
    errorValue('UNAVAILABLE', message, { outcome: 'none', retryable: false, hint: 'Upgrade Node.' }),
  )
}

function readJson(relative: string): { version?: string; commit?: string; bin?: { flotilla?: string } } {
  try {
    return JSON.parse(readFileSync(new URL(relative, import.meta.url), 'utf8'))
  } catch {
    // An application may have bundled the package without these files.
    return {}
  }
}

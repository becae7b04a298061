/** The version of the package and the commit of its build. */
import { readFileSync } from 'node:fs'
import { RELEASE } from '../base/index.ts'

/** This file runs from the sources, or one level deeper from the compiled tree. */
const ROOT = ['../../', '../../../'].find((root) => readJson(`${root}package.json`).bin?.flotilla !== undefined)

export const VERSION: string = readJson(`${ROOT}package.json`).version ?? RELEASE
export const COMMIT: string = readJson(`${ROOT}dist/build-info.json`).commit ?? 'unknown'

function readJson(relative: string): { version?: string; commit?: string; bin?: { flotilla?: string } } {
  try {
    return JSON.parse(readFileSync(new URL(relative, import.meta.url), 'utf8'))
  } catch {
    // An application may have bundled the package without these files.
    return {}
  }
}

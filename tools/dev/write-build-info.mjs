/** A step of `npm run build`: records the commit, from FLOTILLA_BUILD_COMMIT or git, in `dist/build-info.json`. */
import { spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'

const root = new URL('../../', import.meta.url)
// Without this check, sources unpacked inside another repository would report its commit.
const git = existsSync(new URL('.git', root))
  ? spawnSync('git', ['describe', '--always', '--dirty', '--abbrev=12', '--exclude=*'], { cwd: root, encoding: 'utf8' })
  : undefined
const commit = process.env.FLOTILLA_BUILD_COMMIT || git?.stdout?.trim() || 'unknown'
writeFileSync(new URL('dist/build-info.json', root), `${JSON.stringify({ commit })}\n`)

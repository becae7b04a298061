/** A rolling upgrade from the last release. FLOTILLA_PREVIOUS selects another commit. */
import { test } from 'node:test'
import { RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { upgradeFrom } from './rolling-upgrade.ts'

const commit = process.env.FLOTILLA_PREVIOUS || String(Object.values(RELEASES).at(-1))

test(`stores of ${commit} are replaced one at a time under load`, { skip: reasonToSkip(commit) }, () =>
  upgradeFrom(commit),
)

/** Rolling upgrades from the last release, beyond that of `upgrade.process.test.ts`. */
import { test } from 'node:test'
import { RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { upgradeFrom } from './rolling-upgrade.ts'

const commit = RELEASES['0.8.0']
const skip = reasonToSkip(RELEASES['0.1.0'])

test('embedded members are upgraded with their applications', { skip }, () => upgradeFrom(commit, { isEmbedded: true }))

test('a cluster that 0.1.0 founded is upgraded', { skip }, () => upgradeFrom(commit, { isFoundedByFirstRelease: true }))

/** A new release needs a fixture: see `fixtures/write-cluster.ts`. The core suite opens that of 0.2.0. */
import { test } from 'node:test'
import { RELEASES } from '../support/earlier-build.ts'
import type { Release } from './fixtures/cluster.ts'
import { openCluster } from './fixtures/open-cluster.ts'

for (const release of Object.keys(RELEASES).filter((each) => each !== '0.2.0'))
  test(`a stopped cluster of ${release} opens with every key and job, and its backups restore`, () =>
    openCluster(release as Release))

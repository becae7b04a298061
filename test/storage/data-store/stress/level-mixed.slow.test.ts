/** The data store's model test on LevelDB, with a change of the compression at each start. */
import { test } from 'node:test'
import { checkEngine } from './check-engine.ts'

test('classic-level with tables of both kinds: gets, scans, views and exports match a model', (t) =>
  checkEngine(t, 'classic-level', ['none', 'snappy']))

/** The data store's model test on LevelDB with compressed tables. */
import { test } from 'node:test'
import { checkEngine } from './check-engine.ts'

test('classic-level with Snappy: gets, scans, views and exports match a model', (t) =>
  checkEngine(t, 'classic-level', ['snappy']))

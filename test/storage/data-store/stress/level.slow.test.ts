/** The data store's model test on LevelDB. */
import { test } from 'node:test'
import { checkEngine } from './check-engine.ts'

test('classic-level: gets, scans, views and exports match a model through deep compactions', (t) =>
  checkEngine(t, 'classic-level'))

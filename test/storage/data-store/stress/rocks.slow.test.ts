/** The data store's model test on RocksDB. */
import { test } from 'node:test'
import { checkEngine } from './check-engine.ts'

test('rocksdb: gets, scans, views and exports match a model through deep compactions', (t) => checkEngine(t, 'rocksdb'))

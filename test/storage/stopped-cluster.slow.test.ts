/** The oldest release with queues, TTLs, transactions and backups. The suite `releases` opens the others. */
import { test } from 'node:test'
import { openCluster } from './fixtures/open-cluster.ts'

test('a stopped cluster of 0.2.0 opens with every key and job, and its backups restore', () => openCluster('0.2.0'))

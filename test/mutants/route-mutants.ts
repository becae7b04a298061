/** Mutants of `POST /transact` and of the routes for partitions. */
import type { Mutant } from './mutant.ts'

const TRANSACT = 'src/features/collections/routes/transact.ts'
const TEXT = 'src/recipes/collection/text-collection.ts'

export const ROUTE_MUTANTS: readonly Mutant[] = [
  {
    id: 'routes: complete a job of another holder',
    area: 'transact route',
    file: 'src/recipes/queue/item.ts',
    before: ' || fnv1a(holder) >>> 0 !== hash',
    after: '',
    breaks: 'a stale receipt commits nothing',
  },
  {
    id: 'routes: complete a job under a later lease',
    area: 'transact route',
    file: 'src/recipes/queue/item.ts',
    before: '{ key: taken, revision: token },',
    after: '',
    breaks: 'a stale receipt commits nothing',
  },
  {
    id: 'routes: commit the operations beside one that failed',
    area: 'transact route',
    file: TRANSACT,
    before: 'throw withIndex(outcome.reason, index)',
    after: 'return { index }',
    breaks: 'a transaction is atomic',
  },
  {
    id: 'routes: increment a key outside the token',
    area: 'transact route',
    file: TRANSACT,
    before: 'exchange.grant?.requireKey(key)',
    after: '',
    breaks: 'every operation is checked against the token',
  },
  {
    id: 'routes: use a queue outside the token',
    area: 'transact route',
    file: TRANSACT,
    before: 'grant?.requireRange(',
    after: 'void (grant, ',
    breaks: 'every operation is checked against the token',
  },
  {
    id: 'routes: write a record of any partition with the token of one',
    area: 'partition routes',
    file: TEXT,
    before: 'writeMany(catalog, call,',
    after: 'writeMany(catalog && this.#whole, call,',
    breaks: 'a token for one partition reaches no other',
  },
  {
    id: 'routes: store a master from the cached partitionBy',
    area: 'partition routes',
    file: TEXT,
    before: 'Catalog : StoredMaster',
    after: 'Catalog : Master',
    breaks: 'a cached definition never becomes stored data',
  },
  {
    id: 'routes: trust an empty result of the cached layout',
    area: 'partition routes',
    file: TEXT,
    before: 'layout.partition !== undefined || (await',
    after: 'true || (await',
    breaks: 'a cached definition never decides a result',
  },
]

/** A collection of users on one store in virtual time, and clients whose requests a test can count and interleave. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { RouterClient } from '../../../src/client/router-client.ts'
import { type CheckResult, Collection, type Page } from '../../../src/recipes/index.ts'
import type { LookupRequest, Router } from '../../../src/router/index.ts'
import { lookUp } from '../../../src/router/look-up.ts'
import { newClientWorld } from '../../../src/system/adapters.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { TEST_SEED } from '../../support/seed.ts'

export interface User {
  readonly email?: string | null
  readonly team?: string | null
  readonly age?: number | null
  readonly note?: string
}

export const EMAIL = { email: { fields: ['email'], unique: true } } as const
export const TEAM = { team: { fields: ['team', 'age'] } } as const
export const INDEXES = { ...EMAIL, ...TEAM } as const
export type Users = Collection<User, typeof INDEXES>

export const INVALID = { code: 'INVALID_ARGUMENT' }
export const NOT_READY = { code: 'INVALID_ARGUMENT', reason: 'index-not-ready' }
export const TAKEN = { code: 'PRECONDITION_FAILED', reason: 'unique-violation', outcome: 'none' }
export const NO_FINDINGS = {
  missing: 0,
  extra: 0,
  duplicates: [],
  invalid: [],
  unbuilt: [],
  wrongTotals: [],
  divergedPartitions: [],
}

const REQUESTS = ['get', 'getMany', 'put', 'delete', 'batch', 'txn', 'scan', 'lookUp'] as const
type RequestName = (typeof REQUESTS)[number]

/** A client with its own caches, like a separate process. */
export class Process {
  readonly db: Client
  readonly users: Users
  #requests = 0
  #hook: { readonly name?: RequestName; readonly action: () => unknown; skips: number } | undefined

  constructor(router: Router, seed: number) {
    const get = (target: Router, name: keyof Router): unknown => {
      const member = target[name]
      if (typeof member !== 'function') return member
      if (!REQUESTS.includes(name as RequestName)) return member.bind(target)
      return async (...args: unknown[]) => {
        this.#requests++
        if (name === 'lookUp' && this.#hook !== undefined) return await this.#lookUp(router, args[0] as LookupRequest)
        await this.#reach(name)
        return await Reflect.apply(member, target, args)
      }
    }
    const world = { ...newClientWorld(), random: new SeededRandom(seed) }
    this.db = new RouterClient(new Proxy(router, { get }), async () => {}, undefined, world)
    this.users = usersOf(this.db)
  }

  async #reach(name: keyof Router): Promise<void> {
    const hook = this.#hook
    if (hook === undefined || (hook.name ?? name) !== name || hook.skips-- !== 0) return
    this.#hook = undefined
    await hook.action()
  }

  /** Lets an action run between the reads of a lookup. */
  #lookUp(router: Router, request: LookupRequest): ReturnType<Router['lookUp']> {
    const consistency = 'linearizable'
    return lookUp(
      {
        scan: (page) => this.#reach('scan').then(() => router.scan({ ...page, consistency }, {})),
        get: (key) => this.#reach('get').then(async () => (await router.get(key, { consistency })).found),
        getMany: (keys) => this.#reach('getMany').then(() => router.getMany(keys, { consistency })),
      },
      request,
    )
  }

  async roundTrips(call: () => Promise<unknown>): Promise<number> {
    const before = this.#requests
    await call()
    return this.#requests - before
  }

  /** Delays the next request of this kind until `action` has completed. */
  before(name: RequestName, action: () => unknown): void {
    this.#hook = { name, action, skips: 0 }
  }

  /** Runs `call`, and delays its first request of this kind, after `skips` others, until `action` has completed. */
  async interleave<T>(name: RequestName, action: () => unknown, call: () => Promise<T>, skips = 0): Promise<T> {
    this.#hook = { name, action, skips }
    const [result] = await Promise.allSettled([call()])
    assert.equal(this.#hook, undefined, `the call must send the ${name} request`)
    if (result.status === 'rejected') throw result.reason
    return result.value
  }

  /** Repeats `trial`, with `action` before its first request, then before its second, and so on. */
  async interleaveEverywhere(action: () => unknown, trial: () => Promise<void>): Promise<void> {
    for (let skips = 0; this.#hook === undefined; skips++) {
      this.#hook = { action, skips }
      await trial()
    }
    this.#hook = undefined
  }
}

export interface Fixture {
  readonly db: Client
  readonly users: Users
  readonly spawn: () => Process
}

export function collectionTest(name: string, run: (fixture: Fixture) => Promise<void>): void {
  test(name, () =>
    TestCluster.with({ stores: 1 }, async ({ client: db, router }) => {
      let seed = TEST_SEED
      await run({ db, users: usersOf(db), spawn: () => new Process(router, ++seed) })
    }),
  )
}

export function usersOf(db: Client): Users {
  return new Collection<User, typeof INDEXES>(db, 'users', { indexes: INDEXES })
}

export function user(id: string, age = 30): User {
  return { email: `${id}@x`, team: 'red', age }
}

export function idsOf({ items }: Page<unknown>): string[] {
  return items.map(({ id }) => id)
}

export function numbered(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `u${String(i).padStart(4, '0')}`)
}

/** Follows the cursors to the last page. */
export async function allPages<Value>(
  list: (cursor: string | undefined) => Promise<Page<Value>>,
): Promise<Page<Value>[]> {
  const pages = [await list(undefined)]
  for (let cursor = pages[0]?.cursor; cursor !== undefined; cursor = pages.at(-1)?.cursor) {
    assert(pages.length < 1_000, 'paging must end')
    pages.push(await list(cursor))
  }
  return pages
}

export function findingsOf({ records: _records, entries: _entries, ...findings }: CheckResult): object {
  return findings
}

export async function assertClean(collection: Pick<Collection, 'check'>): Promise<void> {
  assert.deepEqual(findingsOf(await collection.check()), NO_FINDINGS)
}

/** Every key under the prefix, with its value and revision. */
export async function dump(db: Client, prefix = ''): Promise<[key: string, value: string, revision: number][]> {
  const rows: [string, string, number][] = []
  for await (const { key, value, revision } of db.text().scan({ prefix })) rows.push([key, value, revision])
  return rows
}

/** The stored entries of the users, in the order of their keys. */
export async function entriesOf(
  db: Client,
  index = '',
): Promise<{ key: string; id: string; ttl: number | undefined }[]> {
  const entries = []
  for await (const { key, value, expiresIn } of db.text().scan({ prefix: `users/_ix/e/${index}` }))
    entries.push({ key, id: value, ttl: expiresIn })
  return entries
}

/** Writes users without their entries, as an import does. */
export async function putRaw(db: Client, records: Iterable<readonly [id: string, value: unknown]>): Promise<void> {
  const puts = [...records].map(([id, value]) => ({ op: 'put', key: `users/id/${id}`, value }) as const)
  for (let i = 0; i < puts.length; i += 1_000) await db.json().batch(puts.slice(i, i + 1_000), { atomic: true })
}

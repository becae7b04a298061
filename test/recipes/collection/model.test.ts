/** Random writes, queries and maintenance by several processes, compared with a map of the records. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { SeededRandom } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { Collection, type CollectionReader, type CollectionTx } from '../../../src/recipes/index.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { allPages, assertClean, collectionTest } from './fixture.ts'
import { compareTuples, type Fields, hasForeignType, type Selection, select, TYPED_VALUES, tuplesOf } from './model.ts'

const INDEXES: Record<string, Selection & { unique?: boolean; multiEntry?: boolean }> = {
  a: { fields: ['a'], unique: true },
  bc: { fields: ['b', 'c'] },
  cba: { fields: ['c', 'b', 'a'] },
  cd: { fields: ['c', 'd'], unique: true },
  bt: { fields: ['b', 't'], multiEntry: true, defaults: { b: 'A' } },
  tc: { fields: ['t', 'c'], multiEntry: true, ignoreCase: true },
  u: { fields: ['u'], unique: true, multiEntry: true, ignoreCase: true },
  timeNumber: { fields: ['time', 'number'], unique: true, types: { time: 'time', number: 'number' } },
  times: { fields: ['boolean', 'times', 'b'], multiEntry: true, types: { boolean: 'boolean', times: 'time' } },
  numberString: { fields: ['number', 'string'], types: { number: 'number', string: 'string' } },
}
const TYPES: Selection['types'] = Object.assign({}, ...Object.values(INDEXES).map(({ types }) => types))
const IDS = ['a', 'a!', 'a/b', 'a\0', 'b', '#', '~', 'é', '\uffff', '😀']
const VALUES = [false, true, -1, 0, 2.5, 10, '', 'a', 'a!', 'a!sa', '\uffff', '😀']
const ELEMENTS = [...VALUES, 'A', 'A!', 'É', 'é', null]
const STARTS = ['', 'a', 'A', 'a!', 'É', '😀']

type Records = Map<string, Fields>

class Run {
  readonly outcomes = new Set<string>()
  readonly #random = new SeededRandom(TEST_SEED)
  readonly #db: Client
  /** The first declares every index, and the others maintain them without declaring them. */
  readonly #processes: readonly [Collection, ...Collection[]]
  #records: Records = new Map()
  #hasStaleEntries = false

  constructor(db: Client) {
    this.#db = db
    const declarations = [{ a: { fields: ['a'], unique: true } }, {}]
    this.#processes = [
      new Collection(db, 'things', { indexes: INDEXES }),
      ...declarations.map((indexes) => new Collection(db, 'things', { indexes })),
    ]
  }

  async run(steps: number): Promise<void> {
    await this.#processes[0].build()
    for (let step = 0; step < steps; step++) {
      const things = this.#pick(this.#processes)
      const roll = this.#random.below(100)
      if (roll < 35) await this.#write(things, this.#records)
      else if (roll < 41) await this.#putMany(things)
      else if (roll < 45) await this.#migrate(things)
      else if (roll < 60) await this.#transact(things)
      else if (roll < 85) await this.#query(things, this.#records)
      else if (roll < 89) await this.#querySnapshot(things)
      else if (roll < 94) await this.#deleteRaw()
      else await this.#maintain(things)
    }
  }

  async #write(
    things: Pick<CollectionTx<unknown>, 'create' | 'put' | 'update' | 'del'>,
    records: Records,
  ): Promise<void> {
    const kind = this.#pick(['create', 'put', 'put', 'update', 'update', 'del'] as const)
    const id = this.#pick(IDS)
    const old = records.get(id)
    const fields = this.#fields(kind === 'update' ? 300 : 850)
    const next = kind === 'update' ? { ...old, ...fields } : fields
    const options = this.#random.chance(200) ? { ttl: 100_000 } : {}
    const calls = {
      create: () => things.create(id, next, options),
      put: () => things.put(id, next, options),
      update: () => things.update(id, (stored) => ({ ...(stored as Fields), ...fields }), options),
      del: () => things.del(id),
    }
    const result = await calls[kind]().catch((error) => error.reason ?? Promise.reject(error))
    let expected: unknown
    if (kind === 'del') expected = records.delete(id)
    else if (kind === 'create' && old !== undefined) expected = 'record-exists'
    else if (kind === 'update' && old === undefined) expected = undefined
    else if (isTaken(records, id, next)) expected = 'unique-violation'
    else {
      records.set(id, next)
      expected = kind === 'update' ? next : undefined
    }
    assert.deepEqual(result, expected, `${kind} ${JSON.stringify([id, next])}`)
    this.outcomes.add(`${kind} ${typeof expected === 'string' ? expected : 'ok'}`)
  }

  async #putMany(things: Collection): Promise<void> {
    const records = Array.from(
      { length: this.#random.between(1, 8) },
      () => [this.#pick(IDS), this.#fields(400)] as const,
    )
    await this.#compareBulk('putMany', things.putMany(records), records)
  }

  async #migrate(things: Collection): Promise<void> {
    const fields = this.#fields(250)
    const ids = this.#random.sample(IDS, 600)
    const changed = select(this.#records, { fields: [] }).flatMap(({ id, value }) =>
      ids.includes(id) && !isDeepStrictEqual(value, { ...value, ...fields })
        ? [[id, { ...value, ...fields }] as const]
        : [],
    )
    const migration = things.migrate((stored, id) => (ids.includes(id) ? { ...stored, ...fields } : undefined))
    await this.#compareBulk('migrate', migration, changed)
  }

  async #compareBulk(
    kind: string,
    call: Promise<number>,
    writes: readonly (readonly [string, Fields])[],
  ): Promise<void> {
    const refused = writes.find(([id, next]) => isTaken(this.#records, id, next) || !this.#records.set(id, next))
    const result = await call.catch((error) => [error.reason, error.details?.ids[0]])
    assert.deepEqual(result, refused === undefined ? writes.length : ['unique-violation', refused[0]], kind)
    this.outcomes.add(`${kind} ${refused === undefined ? 'ok' : 'unique-violation'}`)
  }

  async #transact(things: Collection): Promise<void> {
    const rollback = new Error('rolled back')
    let draft = this.#records
    try {
      await this.#db.transact(async (tx) => {
        draft = new Map(this.#records)
        for (let left = this.#random.between(1, 6); left > 0; left--)
          await (this.#random.chance(700) ? this.#write(things.in(tx), draft) : this.#query(things.in(tx), draft, true))
        if (this.#random.chance(200)) throw rollback
      })
      this.#records = draft
    } catch (error) {
      if (error !== rollback) throw error
    }
  }

  async #query(things: CollectionReader<unknown>, records: Records, isTransaction = false): Promise<void> {
    const index = this.#pick([undefined, ...Object.keys(INDEXES)])
    const definition = INDEXES[index ?? ''] ?? { fields: [] }
    const { fields, unique = false } = definition
    const sample = this.#random.pick([...records.values()])
    const fixed = fields
      .slice(0, this.#random.between(0, fields.length))
      .map((name) => [sample?.[name]].flat()[0] ?? this.#valueOf(name))
    const where = Object.fromEntries(fixed.map((value, i) => [fields[i], value]))
    const isBounded = index === undefined || fixed.length < fields.length
    const next = fields[fixed.length]
    const bound = () =>
      !isBounded || !this.#random.chance(300) ? undefined : next === undefined ? this.#pick(IDS) : this.#valueOf(next)
    const bounds =
      isBounded && !TYPES?.[next ?? ''] && this.#random.chance(250)
        ? { startsWith: this.#pick(STARTS) }
        : { from: bound(), to: bound() }
    const range = { ...bounds, reverse: this.#random.chance(500) }
    const limit = this.#random.between(2, 5)
    const query = { ...(index !== undefined && { index, where }), ...range }
    const expected = select(records, { ...definition, fixed, ...range })
    const pages = await allPages((cursor) => things.list({ ...query, limit, cursor } as never)).catch((error) => {
      assert.match(error.message, /but the field \w+ of the index \w+ holds/)
    })
    const isForeign = hasForeignType(records, { ...definition, fixed, ...range })
    if (pages === undefined) {
      // Besides its default, an index may have only stale entries, of any type. Those that a transaction has deleted count too.
      const fallback = definition.defaults?.[fields[0] ?? '']
      const isEmpty = records
        .values()
        .every((record) => tuplesOf(record, definition).every(([first]) => first === fallback))
      assert(isForeign || (isEmpty && (this.#hasStaleEntries || isTransaction)), JSON.stringify(query))
      this.outcomes.add('rejected')
      return
    }
    // A transaction takes a committed entry as proof too.
    assert(!isForeign || this.#hasStaleEntries || isTransaction, JSON.stringify(query))
    assert.deepEqual(
      pages.flatMap(({ items }) => items),
      expected,
      JSON.stringify(query),
    )
    assert.equal(pages.length, Math.max(1, Math.ceil(expected.length / limit)))
    if (this.#random.chance(500)) assert.equal(await things.count(query as never), expected.length)
    else assert.deepEqual(await Array.fromAsync(things.scan(query as never)), expected)
    if (pages.length > 1) this.outcomes.add('paged')
    if (unique && !isBounded) assert.deepEqual(await things.find(String(index), where), expected[0])
  }

  async #querySnapshot(things: Collection): Promise<void> {
    await using snapshot = await this.#db.snapshot()
    const past = new Map(this.#records)
    for (let i = 0; i < 3; i++) await this.#write(things, this.#records)
    await this.#query(things.in(snapshot), past)
  }

  /** Leaves stale entries, as an expiry does. */
  async #deleteRaw(): Promise<void> {
    const id = this.#pick(IDS)
    await this.#db.del(`things/id/${id}`)
    if (this.#records.delete(id)) this.#hasStaleEntries = true
  }

  async #maintain(things: Collection): Promise<void> {
    const roll = this.#random.below(10)
    if (roll < 1) {
      assert.equal(await things.clear(), this.#records.size)
      this.#records.clear()
    } else if (roll < 5) {
      // Without a unique index, writes could create duplicates.
      const name = this.#pick(Object.keys(INDEXES))
      assert.equal(await things.dropIndex(name), true)
      if (!INDEXES[name]?.unique) await this.#write(this.#pick(this.#processes), this.#records)
      await this.#processes[0].build()
    } else if (roll < 8 && this.#hasStaleEntries) {
      assert.equal((await things.rebuild()).missing, 0)
      this.#hasStaleEntries = false
    }
    if (this.#hasStaleEntries) assert.equal((await things.check()).missing, 0)
    else await assertClean(things)
  }

  #fields(perMille: number): Fields {
    const elements = (most: number) => Array.from({ length: this.#random.below(most + 1) }, () => this.#pick(ELEMENTS))
    const valueFor = (name: string): Fields[string] => {
      if (name === 'times') return Array.from({ length: this.#random.below(4) }, () => this.#valueOf(name))
      if (TYPES?.[name]) return this.#random.chance(100) ? null : this.#valueOf(name)
      if (name !== 't' && name !== 'u') return this.#pick([null, ...(name === 'a' ? VALUES : VALUES.slice(5, 9))])
      return this.#random.chance(200) ? this.#pick(ELEMENTS) : elements(name === 't' ? 5 : 2)
    }
    return Object.fromEntries(
      this.#random
        .sample(['a', 'b', 'c', 'd', 't', 'u', ...Object.keys(TYPES ?? {})], perMille)
        .map((name) => [name, valueFor(name)]),
    )
  }

  /** The model looks a wrapped value up, and otherwise treats it as a scalar. */
  #valueOf(field: string): (typeof VALUES)[number] {
    const type = TYPES?.[field]
    return type ? (this.#pick(TYPED_VALUES[type]).json as string) : this.#pick(VALUES)
  }

  #pick<T>(values: readonly T[]): T {
    return this.#random.pick(values) as T
  }
}

function isTaken(records: Records, id: string, next: Fields): boolean {
  const others = [...records].filter(([other]) => other !== id)
  return Object.values(INDEXES).some((index) => {
    const taken = index.unique ? others.flatMap(([, value]) => tuplesOf(value, index)) : []
    return tuplesOf(next, index).some((tuple) => taken.some((each) => compareTuples(each, tuple) === 0))
  })
}

collectionTest('a collection answers as its model does', async ({ db }) => {
  const run = new Run(db.namespace('model/'))
  await run.run(scaled(800))
  const writes = ['create', 'put', 'update', 'putMany', 'migrate'].flatMap((kind) => [
    `${kind} ok`,
    `${kind} unique-violation`,
  ])
  assert.deepEqual(run.outcomes, new Set([...writes, 'create record-exists', 'del ok', 'paged', 'rejected']))
})

/** Namespace isolation, stored keys and TTLs of the keyv adapter, with both major versions of keyv. */
// Runs in a process of its own: `temporaryStore` registers a top-level hook.
import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { Keyv as Keyv6 } from 'keyv'
import KeyvFlotilla, { type KeyvFlotillaOptions } from '../../../src/adapters/keyv/index.ts'
import { loadKeyvPackage, missingKeyvPackages, temporaryStore } from '../support.ts'

const client = await temporaryStore()
const INVALID = { code: 'INVALID_ARGUMENT' }
const NAMESPACES = [undefined, 'a', 'ab', 'a:', 'a:b', 'a::b', 'a%3Ab', ':a', ':']
const loadKeyv5 = () => loadKeyvPackage<{ Keyv: typeof Keyv6 }>('keyv').Keyv

/** Stores entries under keyv's own keys, as `legacyKeys` expects them. */
const exampleAdapter = () => ({
  get: async () => assert.fail(),
  set: async (key: string, value: string) => void (await client.put(`keyv/${key}`, value)),
  delete: async () => assert.fail(),
  clear: async () => assert.fail(),
})

for (const version of [5, 6]) {
  describe(`keyv ${version}`, { skip: version === 5 && missingKeyvPackages }, () => {
    const Keyv = version === 5 ? loadKeyv5() : Keyv6
    const defaults: object = version === 5 ? { throwOnErrors: true } : {}
    const open = (settings: object, options?: KeyvFlotillaOptions) =>
      new Keyv(new KeyvFlotilla(client, options), { ...defaults, ...settings })
    beforeEach(() => client.deleteRange({ prefix: 'keyv/' }))

    for (const useKeyPrefix of version === 5 ? [true, false] : [true]) {
      it(`namespaces are isolated${useKeyPrefix ? '' : ' without key prefixes'}`, async () => {
        const caches = NAMESPACES.map((namespace) => open({ namespace, useKeyPrefix }))
        // With key prefixes, keyv 5 itself treats `a:k` in the namespace `a` as `k`.
        const keys = ['k', 'b:k', 'b::k', ...(version === 5 && useKeyPrefix ? [] : ['a:k', 'a::k', ':a:k'])]
        for (const cleared of caches) {
          await Promise.all(caches.map((cache, i) => cache.setMany(keys.map((key) => ({ key, value: i + key })))))
          await cleared.clear()
          assert.deepEqual(
            await Promise.all(caches.map((cache) => cache.getMany(keys))),
            caches.map((cache, i) => keys.map((key) => (cache === cleared ? undefined : i + key))),
          )
        }
      })
    }

    it('an adapter can be shared only within one namespace', async () => {
      const b = open({ namespace: 'b' })
      await b.set('k', 'b')
      for (const settings of [{ namespace: 'a' }, {}]) {
        const store = new KeyvFlotilla(client)
        const a = new Keyv(store, settings)
        await a.set('k', 'a')
        assert.throws(() => new Keyv(store, { namespace: 'b' }), INVALID)
        assert.equal(await new Keyv(store, settings).get('k'), 'a')
        await a.clear()
        assert.deepEqual([await a.get('k'), await b.get('k')], [undefined, 'b'])
      }
    })

    it('the only user of an adapter can change its namespace', async () => {
      const cache = open({ namespace: 'a' })
      cache.namespace = 'b'
      await cache.set('k', 1)
      assert.equal(await open({ namespace: 'b' }).get('k'), 1)
    })

    it('reads and clears the entries of the example adapter', async () => {
      await new Keyv({ store: exampleAdapter(), namespace: 'my pages' }).set('user:1', { n: 1 })
      const cache = open({ namespace: 'my pages' })
      assert.deepEqual(await cache.get('user:1'), { n: 1 })
      await cache.clear()
      assert.equal(await client.count({ prefix: 'keyv/' }), 0)
    })

    it('legacyKeys reads overlapping namespaces of the example adapter, and never clears them', async () => {
      const cases: object[] = [{ namespace: 'a:b' }, { namespace: undefined }, { namespace: 'a', useKeyPrefix: false }]
      for (const [i, settings] of cases.entries()) {
        await new Keyv({ store: exampleAdapter(), ...settings }).set('k', i)
        const cache = open(settings, { legacyKeys: true })
        await assert.rejects(cache.clear(), INVALID)
        assert.equal(await cache.get('k'), i)
      }
    })

    it('passes TTLs to the store, and hides an entry as soon as it expires', async (t) => {
      const cache = open({ namespace: 'a' }, { prefix: 'keyv/ttl/', namespaceSeparator: ':' })
      await cache.set('one', 1, 3_600_000)
      await cache.setMany([
        { key: 'many', value: 1, ttl: 7_200_000 },
        { key: 'long', value: 1, ttl: 1e13 },
      ])
      const hours = []
      for await (const { expiresIn } of client.scan({ prefix: 'keyv/ttl/a:' }))
        hours.push(expiresIn && Math.round(expiresIn / 3600))
      assert.deepEqual(hours, [undefined, 2, 1])
      const later = Date.now() + 3_600_001
      t.mock.method(Date, 'now', () => later)
      assert.deepEqual(await cache.hasMany(['one', 'many']), [false, true])
    })

    it('bulk calls may exceed the limits of a batch', async () => {
      const cache = open({})
      const keys = Array.from({ length: 1_100 }, (_, i) => String(i))
      await cache.setMany(keys.map((key) => ({ key, value: key.padEnd(4_096) })))
      assert.deepEqual(
        (await cache.getMany<string>(keys)).map((value) => value?.trim()),
        keys,
      )
      assert.deepEqual(await cache.deleteMany(['0', 'absent']), version === 5 ? false : [true, false])
    })

    if (version === 5) return

    it('iterates over its own namespace', async () => {
      const caches = NAMESPACES.map((namespace) => open({ namespace }))
      await Promise.all(caches.map((cache, i) => cache.set('a:k', i)))
      for (const [i, cache] of caches.entries()) {
        const entries = []
        for await (const entry of cache.iterator()) entries.push(entry)
        assert.deepEqual(entries, [['a:k', i]])
      }
    })

    it('can share entries with keyv 5, but not an adapter', { skip: missingKeyvPackages }, async () => {
      for (const namespace of ['a', 'a:b']) {
        const store = new KeyvFlotilla(client)
        await new (loadKeyv5())(store, { namespace }).set('k', namespace)
        assert.equal(await open({ namespace }, { namespaceSeparator: ':' }).get('k'), namespace)
        assert.throws(() => new Keyv(store, { namespace: 'b' }), INVALID)
      }
    })
  })
}

it('rejects a URL in place of a client, and unknown options', () => {
  assert.throws(() => new KeyvFlotilla('http://localhost' as never), INVALID)
  assert.throws(() => new KeyvFlotilla(client, { namespace: 'a' } as never), INVALID)
})

/** The HTTP client names its release, and reports a gateway or a client that must be upgraded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RELEASE } from '../../../src/base/index.ts'
import { fetchWire } from '../../../src/client/http/transport/index.ts'
import { openHttpClient } from '../../../src/client/index.ts'
import { releaseHeader, releaseIn } from '../../../src/protocol/calls/index.ts'
import type { FlotillaError } from '../../../src/protocol/index.ts'
import { VERSION } from '../../../src/system/index.ts'
import { startStore } from '../../support/cluster/running-store.ts'

test('clients and gateways of different releases', async (t) => {
  const { base } = await startStore(t)

  for (const isBrowser of [false, true]) {
    const place = isBrowser ? 'in a browser' : 'outside browsers'

    await t.test(`every request names the release of the package, ${place}`, async () => {
      const sent: Record<string, string>[] = []
      const wire = fetchWire((url, init) => {
        sent.push(init.headers as Record<string, string>)
        return fetch(url, init)
      })
      await using db = openHttpClient([base], {}, { ...wire, isBrowser })
      await db.put('k', 'v')
      await (await db.snapshot()).close()
      assert.deepEqual(new Set([RELEASE, ...sent.map(releaseIn)]), new Set([VERSION]))
      // An application's CORS configuration may not allow the header.
      assert.deepEqual(new Set(sent.map((headers) => 'flotilla-release' in headers)), new Set([!isBrowser]))
    })

    await t.test(`only a client before the oldest supported release is told to upgrade, ${place}`, async () => {
      const put = async (release: string): Promise<void> => {
        const wire = fetchWire((url, init) =>
          fetch(url, { ...init, headers: { ...init.headers, ...releaseHeader(release, isBrowser) } }),
        )
        await using db = openHttpClient([base], {}, { ...wire, isBrowser })
        await db.put('k', release)
      }
      for (const release of ['0.8.0', '1.0.0', 'unknown', '0.10.0']) await put(release)
      await assert.rejects(put('0.7.9'), ({ code, reason, outcome, message }: FlotillaError) => {
        assert.deepEqual([code, reason, outcome], ['INVALID_ARGUMENT', undefined, 'none'])
        return message.endsWith('upgrade this client')
      })
      assert.equal(await (await fetch(`${base}/kv/k`)).text(), '0.10.0')
    })
  }

  await t.test('a call that the gateway lacks requires an upgrade, but a wrong base path does not', async () => {
    let requests = 0
    const wire = fetchWire((url, init) => {
      requests++
      return fetch(url.replace('/snapshots', '/snapshots/not/yet/known'), init)
    })
    await using db = openHttpClient([base], {}, wire)
    await assert.rejects(db.snapshot(), { code: 'NOT_READY', reason: 'upgrade-required', outcome: 'none' })
    assert.equal(requests, 1)
    await using misaddressed = openHttpClient([`${base}/wrong`], {}, fetchWire())
    await assert.rejects(misaddressed.snapshot(), { code: 'ROUTE_NOT_FOUND' })
  })
})

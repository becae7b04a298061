/** The hashes that the cluster keeps of revoked tokens. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { REVOKED_SETTING_PREFIX } from '../../../src/base/index.ts'
import { openGateway, openStorelessGateway, withCluster } from './token-gateway.ts'

test('a gateway that never knew a token reports its revocation, for the last 1,000', () =>
  withCluster(3, async (cluster) => {
    const secretOf = (i: number): string => `flotilla.old.${i}`
    const settings = Array.from({ length: 1_000 }, (_, i) => {
      return [REVOKED_SETTING_PREFIX + (i + 9), createHash('sha256').update(secretOf(i)).digest('hex')] as const
    })
    for (let i = 0; i < settings.length; i += 100)
      await cluster.router.admin.operate({ what: 'configure', settings: settings.slice(i, i + 100) })
    const admin = await openGateway(cluster, 's1')
    const latest = await admin.create('acme')
    await admin.revoke('acme')
    const gateway = await openStorelessGateway(cluster)
    const outcomeOf = async (token: string) => {
      const response = await gateway.send('/kv/k', token)
      return [response.status, Object(await response.json()).reason]
    }
    assert.deepEqual(await outcomeOf(secretOf(0)), [401, undefined])
    for (const token of [secretOf(1), latest]) assert.deepEqual(await outcomeOf(token), [401, 'token-revoked'])
  }))

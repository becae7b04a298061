/** Certificates that are not valid now: their findings, and what a reload does with them. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { silentEvents } from '../../src/base/index.ts'
import { loadConfig } from '../../src/config/index.ts'
import { Certificates, renewalProblem } from '../../src/diagnostics/index.ts'
import { reloadGateway } from '../../src/node/gateway-settings.ts'
import { systemClock } from '../../src/system/index.ts'
import { createAuthority, issue } from '../../tools/provision/authority.ts'
import { startHarness } from '../support/gateway/harness.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const DAY_MS = 86_400_000
const NOW_MS = Date.now()
const authority = await createAuthority('test', NOW_MS)

async function valid(fromDays: number, untilDays: number) {
  const validity = { notBefore: new Date(NOW_MS + fromDays * DAY_MS), notAfter: new Date(NOW_MS + untilDays * DAY_MS) }
  const { certificate, key } = await issue(authority, 'test', validity, ['localhost'])
  return { cert: certificate, key }
}

const [past, current, future] = [await valid(-9, -1), await valid(-1, 100), await valid(3, 200)]

test('a chain is reported if any certificate is not valid now, and a CA file if none is', () => {
  const codesOf = (field: 'cert' | 'ca', ...pairs: { cert: string }[]) => {
    const tls = { ...current, [field]: pairs.map(({ cert }) => cert).join('') }
    const transport = tls as unknown as ConstructorParameters<typeof Certificates>[0]
    return new Certificates(transport, () => tls, systemClock).conditions().map(({ code }) => code)
  }
  const [early, late] = [Array(2).fill('certificate-not-yet-valid'), Array(2).fill('certificate-expired')]
  assert.deepEqual(codesOf('cert', current), [])
  assert.deepEqual(codesOf('cert', future), early)
  assert.deepEqual(codesOf('cert', current, future), early)
  assert.deepEqual(codesOf('cert', current, past), late)
  assert.deepEqual(codesOf('ca', past, current, future), [])
  assert.deepEqual(codesOf('ca', past, future), early)
  assert.deepEqual(codesOf('ca', past), late)
})

test('a renewal may begin a minute ahead, and may replace a certificate that is invalid already', async () => {
  assert.equal(renewalProblem(current, await valid(1 / 24 / 60, 100), NOW_MS), undefined)
  for (const renewed of [past, current, future]) assert.equal(renewalProblem(past, renewed, NOW_MS), undefined)
})

test('a reload keeps a valid certificate instead of one that is not valid now', async (t) => {
  const { gateway } = await startHarness(t, { tls: current })
  const folder = temporaryDirectory(t)
  const [certFile, keyFile] = [path.join(folder, 'tls.crt'), path.join(folder, 'tls.key')]
  const reload = ({ cert, key }: typeof current) => {
    writeFileSync(certFile, cert)
    writeFileSync(keyFile, key)
    const loaded = loadConfig({
      flags: { 'gateway.tls': JSON.stringify({ certFile, keyFile }) },
      env: {},
      isWithoutStore: true,
    })
    assert(loaded.ok, loaded.ok ? '' : loaded.errors.join('\n'))
    return [reloadGateway(gateway, loaded.config, loaded.config, silentEvents) === undefined, gateway.tls?.cert]
  }
  for (const invalid of [past, future]) assert.deepEqual(reload(invalid), [false, current.cert])
  const renewed = await valid(-1, 300)
  assert.deepEqual(reload(renewed), [true, renewed.cert])
})

/** Host name verification against a real nats-server. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { openNatsTransport, TransportError } from '../../../src/transport/index.ts'
import { type CertificateFiles, temporaryAuthority } from '../../../tools/dev/cluster/certificate-files.ts'
import {
  findNatsServer,
  NATS_SERVER_ABSENT,
  type NatsServer,
  startNatsServer,
} from '../../../tools/dev/cluster/nats-server.ts'
import { startNatsCluster } from '../../support/nats-cluster.ts'
import { LogText, until } from '../support.ts'
import { natsOptions } from './nats-fixture.ts'

const skip = findNatsServer() === undefined ? NATS_SERVER_ABSENT : false
if (skip !== false) console.log(skip)

function keepAlive(t: TestContext): void {
  const alive = setInterval(() => {}, 1_000)
  t.after(() => clearInterval(alive))
}

function tlsOf({ certFile, keyFile }: CertificateFiles): string {
  return `tls { cert_file: "${certFile}", key_file: "${keyFile}" }`
}

async function serverWith(t: TestContext, certificate: CertificateFiles): Promise<NatsServer> {
  const server = await startNatsServer({ config: [tlsOf(certificate)] })
  assert.ok(server !== undefined)
  t.after(() => server.stop())
  return server
}

const isRefused = (error: unknown): boolean =>
  error instanceof TransportError && error.code === 'TLS_FAILED' && /altnames/.test(error.message)

test('the certificate must match the dialled address', { skip }, async (t) => {
  keepAlive(t)
  const authority = await temporaryAuthority(t)
  const { caFile } = authority
  const cases: readonly (readonly [names: string[], believedAt: string[], refusedAt: string[]])[] = [
    [['127.0.0.1'], ['127.0.0.1'], ['localhost']],
    [['localhost'], ['localhost'], ['127.0.0.1']],
    [['127.0.0.2', 'nats.example'], [], ['127.0.0.1', 'localhost']],
  ]
  for (const [names, believedAt, refusedAt] of cases) {
    const { port } = await serverWith(t, await authority.sign('server', ...names))
    for (const host of believedAt) {
      // TLS is enabled by the server's offer, the URL scheme, or the options.
      for (const scheme of ['nats', 'tls']) {
        const transport = await openNatsTransport(natsOptions(`${scheme}://${host}:${port}`, { tls: { caFile } }))
        assert.equal(transport.state, 'open', `${names} at ${host}`)
        await transport.close()
      }
    }
    for (const host of refusedAt) {
      const opening = openNatsTransport(natsOptions(`nats://${host}:${port}`, { tls: { caFile } }))
      await assert.rejects(opening, isRefused, `${names} at ${host}`)
      const unnamed = openNatsTransport(natsOptions(`nats://${host}:${port}`))
      await assert.rejects(unnamed, (error) => error instanceof TransportError && error.code === 'TLS_FAILED')
    }
  }
})

test('the server with a matching certificate is chosen among several', { skip }, async (t) => {
  keepAlive(t)
  const authority = await temporaryAuthority(t)
  const wrong = await serverWith(t, await authority.sign('wrong', '127.0.0.2', 'localhost'))
  const right = await serverWith(t, await authority.sign('right', '127.0.0.1'))
  for (const servers of [
    [wrong.url, right.url],
    [right.url, wrong.url],
  ]) {
    const logger = new LogText()
    const transport = await openNatsTransport(
      natsOptions(wrong.url, { servers, tls: { caFile: authority.caFile }, logger }),
    )
    assert.equal(transport.state, 'open')
    assert.match(logger.text, new RegExp(`connected to the broker.*127.0.0.1:${right.port}`))
    assert.doesNotMatch(logger.text, new RegExp(`connected to the broker.*127.0.0.1:${wrong.port}`))
    await transport.close()
  }
})

test('an advertised server is verified against the advertised address', { skip }, async (t) => {
  keepAlive(t)
  const authority = await temporaryAuthority(t)
  const tls = { caFile: authority.caFile }
  for (const [names, isBelieved] of [
    ['127.0.0.1', true],
    ['localhost', false],
  ] as const) {
    const members = await Promise.all(
      ['localhost', names].map(async (name, place) => ({
        config: [tlsOf(await authority.sign(`server-${place}`, name))],
      })),
    )
    const [first, second] = (await startNatsCluster(t, members)) as [NatsServer, NatsServer]
    const logger = new LogText()
    const transport = await openNatsTransport(natsOptions(`nats://localhost:${first.port}`, { tls, logger }))
    await first.kill()
    if (isBelieved) {
      const connected = new RegExp(`connected to the broker.*127.0.0.1:${second.port}`)
      await until('the second has it', () => connected.test(logger.text) && transport.state === 'open')
    } else {
      await until('the second is refused', () => /no connection to the broker.*altnames/.test(logger.text))
      assert.equal(transport.state, 'reconnecting')
    }
    await transport.close()
  }
})

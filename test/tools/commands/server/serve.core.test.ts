/** SIGHUP during the start of a store or a storeless gateway. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import { ManagedProcess } from '../../../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../../tools/dev/cluster/ports.ts'
import { FLOTILLA } from '../../../support/places.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

for (const command of ['start', 'gateway']) {
  test(`flotilla ${command} applies an early SIGHUP before its first request`, async (t) => {
    const file = path.join(temporaryDirectory(t), 'flotilla.yaml')
    const [brokerPort, listen] = [await freePort(), `127.0.0.1:${await freePort()}`]
    const configure = (...names: string[]): void => {
      const tokens = names.map((name) => ({
        name,
        role: 'admin',
        hash: `sha256:${createHash('sha256').update(name).digest('hex')}`,
      }))
      const transport = { servers: [`nats://127.0.0.1:${brokerPort}`], embedded: false }
      writeFileSync(file, JSON.stringify({ storage: { engine: 'memory' }, transport, gateway: { listen, tokens } }))
    }
    const statusOf = async (token: string): Promise<number> =>
      (await fetch(`http://${listen}/metrics`, { headers: { authorization: `Bearer ${token}` } })).status
    // A broker that never greets keeps the process waiting.
    const broker = createServer((socket) => socket.on('error', () => {})).listen(brokerPort, '127.0.0.1')
    t.after(() => broker.close())
    configure('kept', 'removed')
    const server = new ManagedProcess(command, [process.execPath, ...FLOTILLA, command, '-c', file])
    t.after(() => server.kill())
    await once(broker, 'connection')
    configure('kept')
    server.signal('SIGHUP')
    assert.equal(await poll('the gateway responds', 60_000, () => statusOf('removed')), 401)
    assert.equal(await statusOf('kept'), 200)
  })
}

/** `flotilla gateway -c FILE`: runs a storeless gateway. */
import type { Command } from 'commander'
import { examples, type Registry } from '../registry.ts'
import { serveWith } from './serve.ts'

const ABOUT = `A storeless gateway serves the same API as a store, holds no data, and forwards each request to the shard
leader. Run any number of them, next to applications or behind a load balancer.

Sections: cluster.id, transport, gateway, observability. A store's configuration file also works: store settings
are ignored, and the data directory is not opened. A gateway never runs an embedded broker.
SIGTERM or SIGINT stops it gracefully; a second SIGINT stops it immediately. SIGHUP reloads tokens and certificates.`

export function addGateway(parent: Command, registry: Registry): void {
  const command = parent
    .command('gateway')
    .description('run a storeless gateway')
    .addHelpText(
      'after',
      `${examples(
        'flotilla gateway -c gateway.yaml',
        'flotilla gateway --set cluster.id=production --set transport.servers=nats://10.0.0.1:4222',
        'flotilla gateway -c flotilla.yaml --set gateway.listen=127.0.0.1:8090',
      )}\n\n${ABOUT}`,
    )
  serveWith(command, registry, {
    command: 'gateway',
    noun: 'gateway',
    async start({ config, sources }, onListening) {
      const { startGatewayProcess } = await import('../../../src/node/index.ts')
      return await startGatewayProcess(config, sources, onListening)
    },
  })
}

/** `flotilla gateway -c FILE`: a gateway without a store in this process. */
import type { Command } from 'commander'
import { examples, type Registry } from '../registry.ts'
import { serveWith } from './serve.ts'

const ABOUT = `It serves what the gateway of a store serves, keeps no data, and sends each request to the store that leads
the shard. As many may run as are wanted, near the applications or behind a load balancer.

Sections: cluster.id, transport, gateway, observability. The file of a store does as well: what is only for
stores has no effect, and the store's directory is not touched. It never hosts a broker.
SIGTERM and SIGINT stop it gracefully; a second SIGINT at once. SIGHUP reads tokens and certificates again.`

export function addGateway(parent: Command, registry: Registry): void {
  const command = parent
    .command('gateway')
    .description('run a gateway without a store in this process')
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
    async start({ config, sources }) {
      const { startGatewayProcess } = await import('../../../src/server/index.ts')
      return await startGatewayProcess(config, sources)
    },
  })
}

/** `flotilla start -c FILE`: one store in this process. */
import type { Command } from 'commander'
import { examples, type Registry } from '../registry.ts'
import { serveWith } from './serve.ts'

const SECTIONS = 'Sections: cluster, store, transport, storage, raft, placement, gateway, observability.'

export function addStart(parent: Command, registry: Registry): void {
  const command = parent
    .command('start')
    .description('run one store in this process')
    .addHelpText(
      'after',
      `${examples(
        'flotilla start -c flotilla.yaml',
        'flotilla start -c flotilla.yaml --set store.id=s2 --set gateway.listen=127.0.0.1:8081',
        'FLOTILLA_RAFT__TICK_MS=20 flotilla start -c flotilla.yaml',
      )}\n\n${SECTIONS}\nSIGTERM and SIGINT stop it gracefully; a second SIGINT at once. SIGHUP reads tokens and certificates again.`,
    )
  serveWith(command, registry, {
    command: 'start',
    noun: 'store',
    async start({ config, sources }) {
      const { startNode } = await import('../../../src/server/index.ts')
      return await startNode(config, sources)
    },
  })
}

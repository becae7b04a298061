/** `flotilla start -c FILE`: runs a store in the foreground. */

import type { Command } from 'commander'
import { reportDuplicateStore } from '../../demo/duplicate-store.ts'
import { examples, type Registry } from '../registry.ts'
import { serveWith } from './serve.ts'

const SECTIONS = 'Sections: cluster, store, transport, storage, raft, placement, gateway, observability.'

export function addStart(parent: Command, registry: Registry): void {
  const command = parent
    .command('start')
    .description('run a store')
    .addHelpText(
      'after',
      `${examples(
        'flotilla start -c flotilla.yaml',
        'flotilla start -c flotilla.yaml --set store.id=s2 --set gateway.listen=127.0.0.1:8081',
        'FLOTILLA_RAFT__TICK_MS=20 flotilla start -c flotilla.yaml',
      )}\n\n${SECTIONS}\nSIGTERM or SIGINT stops it gracefully; a second SIGINT stops it immediately. SIGHUP reloads tokens and certificates.`,
    )
  serveWith(command, registry, {
    command: 'start',
    noun: 'store',
    async start({ config, sources }, onListening) {
      const { IdentityError, startNode } = await import('../../../src/node/index.ts')
      try {
        return await startNode(config, sources, undefined, onListening)
      } catch (error) {
        if (error instanceof IdentityError && error.code === 'STORE_LOCKED') await reportDuplicateStore()
        throw error
      }
    },
  })
}

/** The entry point for one store of a cluster inside an application. The store's code is loaded on first use. */

import { checkOptions, invalidArgument } from '../client/index.ts'
import { lazyPart } from '../system/index.ts'
import { copyOptions } from './copy-options.ts'
import type { EmbeddedStore, StartStoreOptions } from './networked/types.ts'

const loadStore = /* @__PURE__ */ lazyPart('the store', () => import('./networked/networked-store.ts'))

/**
 * Starts a cluster member in this process, and resolves when it is ready, which requires a quorum of the cluster.
 * Environment variables are not read.
 *
 * Rejects with INVALID_ARGUMENT before creating any file, with STORE_LOCKED if the directory or id is in use, with
 * UNAUTHENTICATED if the broker rejects the credentials, with UNAVAILABLE if TLS to the broker fails, and with ABORTED if
 * `signal` aborts. A failed start releases all its resources.
 * @example
 * const store = await startStore({
 *   cluster: { id: 'shop', bootstrap: { stores: ['a', 'b', 'c'] } },
 *   store: { id: 'a', dir: './data' },
 *   transport: { servers: ['nats://127.0.0.1:4222'] },
 * })
 * await store.put('user/1', 'Ada')
 * await store.close()
 */
export async function startStore(options: StartStoreOptions): Promise<EmbeddedStore> {
  if (typeof options !== 'object' || options === null)
    throw invalidArgument('the options of startStore must be an object')
  const { logger, events, machines = [], signal, ...settings } = options
  checkHostOptions(options)
  if (!Array.isArray(machines))
    throw invalidArgument('machines must be an array of module paths or results of defineMachine')
  const host = { logger, events, machines: [...machines], signal }
  const [copied, directory] = [copyOptions(settings), workingDirectory()]
  const { startNetworkedStore } = await loadStore()
  return await startNetworkedStore(copied, host, directory)
}

function checkHostOptions({ logger, events, signal }: StartStoreOptions): void {
  checkOptions('startStore', { logger, events, signal }, { logger: 'object', events: 'object', signal: 'object' })
  if (logger !== undefined && typeof logger.log !== 'function')
    throw invalidArgument('logger must have a method log(level, message, fields)')
  if (events !== undefined && typeof events.of !== 'function')
    throw invalidArgument('events must come from createEvents')
  if (signal !== undefined && typeof signal.aborted !== 'boolean')
    throw invalidArgument('signal must be an AbortSignal')
}

/** Read at the time of the call, because the application can change it while the store's code loads. */
function workingDirectory(): string {
  try {
    return process.cwd()
  } catch {
    // It has been deleted, which does not affect absolute paths.
    return '.'
  }
}

/** Runs one unreplicated store inside an application, without a broker. */
import path from 'node:path'
import { type Client, checkOptions, RouterClient } from '../../client/index.ts'
import { storeFailed } from '../../store/index.ts'
import { createMemoryHub } from '../../transport/index.ts'
import { LocalAdmin } from '../local-admin.ts'
import type { Node } from '../node.ts'
import { runAll } from '../runtime/closers.ts'
import { newClientWorld, systemClock } from '../system.ts'

import { openEmbedded, openTracer } from './embedded-node.ts'
import { type InProcessOptions, SHARDS_MAX, STORE_OPTIONS, within } from './options.ts'
import { untilReady } from './until-ready.ts'

export interface OpenStoreOptions extends InProcessOptions {}

/**
 * Opens or creates a store in a dedicated directory. Rejects with STORE_LOCKED if the directory is in use.
 * After a fatal error, such as a disk failure, every call and `close` reject with CLOSED, whose `cause` is that error.
 *
 * @example
 * const db = await openStore('./data')
 * await db.put('greeting', 'hello')
 * await db.close()
 */
export async function openStore(dir: string, options: OpenStoreOptions = {}): Promise<Client> {
  checkOptions('openStore', { dir }, { dir: 'string' })
  checkOptions('openStore', options, STORE_OPTIONS)
  const root = path.resolve(dir)
  const hub = createMemoryHub({ clock: systemClock })
  const bootstrap = { stores: ['s1'], replicas: 1, shards: within('shards', options.shards ?? 1, SHARDS_MAX) }
  const traces = await openTracer('s1', options)
  let node: Node | undefined
  try {
    node = await openEmbedded(hub, 's1', root, bootstrap, options, traces)
    await untilReady([node])
  } catch (error) {
    // Closing a node also closes its tracer.
    await (node ?? traces).close()
    throw error
  }
  const admin = new LocalAdmin(node.router, { storeId: node.id, notReady: node.notReady })
  /** Unlike `store.failure`, it is also set after the store has stopped. */
  let fatal: Error | undefined
  const failure = (): Error | undefined => {
    const cause = node.store.failure ?? fatal
    return cause && storeFailed(cause)
  }
  const close = async (): Promise<void> => {
    const steps = [() => admin.close(), () => node.executor.drain(), () => node.router.close(), () => node.close()]
    // A failed node closes first, so that pending calls and watches end with its error.
    if (failure() !== undefined) steps.unshift(() => node.close())
    await runAll(steps).finally(() => {
      const error = failure()
      if (error !== undefined) throw error
    })
  }
  const tracing = { tracer: traces.tracer, clock: systemClock }
  const client = new RouterClient(node.router, close, tracing, newClientWorld(), undefined, admin.send, failure)
  // The application's own call of `close` receives the error.
  node.failed
    .then((error) => {
      fatal = error
      return client.close()
    })
    .catch(() => {})
  return client
}

/** Runs the store of `openStore`: a cluster of one store, without a broker. */
import type { Tracer } from '../../base/index.ts'
import { type CallObserver, type Client, RouterClient } from '../../client/index.ts'
import { type Node, type NodeOptions, runAll, STANDALONE_STORE_ID } from '../../node/index.ts'
import { storeFailed } from '../../store/index.ts'
import { newClientWorld, systemClock } from '../../system/index.ts'
import { createMemoryHub } from '../../transport/index.ts'
import { LocalAdmin } from '../local-admin.ts'
import { openEmbedded, openTracer } from './embedded-node.ts'
import type { StandaloneSettings } from './options.ts'
import { untilReady } from './until-ready.ts'

export function standaloneBootstrap({ shards }: StandaloneSettings): NodeOptions['bootstrap'] {
  return { stores: [STANDALONE_STORE_ID], replicas: 1, shards }
}

export async function openStandalone(settings: StandaloneSettings): Promise<Client> {
  const hub = createMemoryHub({ clock: systemClock })
  const traces = await openTracer(STANDALONE_STORE_ID, settings)
  let node: Node | undefined
  try {
    node = await openEmbedded(hub, STANDALONE_STORE_ID, settings.dir, standaloneBootstrap(settings), settings, traces)
    await untilReady([node])
  } catch (error) {
    // Closing a node also closes its tracer.
    await (node ?? traces).close()
    throw error
  }
  const admin = new LocalAdmin(node.router, { storeId: node.id, notReady: node.notReady })
  const stop = () => runAll([() => node.executor.drain(), () => node.router.close(), () => node.close()])
  return standaloneClient(node, admin, traces.tracer, stop)
}

/** Returns a client that calls `stop` when it is closed, and closes itself after a fatal error. */
export function standaloneClient(
  node: Node,
  admin: LocalAdmin,
  tracer: Tracer,
  stop: () => Promise<void>,
  observer?: CallObserver,
): Client {
  /** Unlike `store.failure`, it is also set after the store has stopped. */
  let fatal: Error | undefined
  const failure = (): Error | undefined => {
    const cause = node.store.failure ?? fatal
    return cause && storeFailed(cause)
  }
  const close = async (): Promise<void> => {
    const steps = [() => admin.close(), stop]
    // A failed node closes first, so that pending calls and watches end with its error.
    if (failure() !== undefined) steps.unshift(() => node.close())
    await runAll(steps).finally(() => {
      const error = failure()
      if (error !== undefined) throw error
    })
  }
  const tracing = { tracer, clock: systemClock, observer }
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
